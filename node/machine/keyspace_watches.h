// A client's stream of watches where keyspaces have groups of their own: each watch goes to the
// group whose keys it is about, and what they say comes out of one stream.
//
// A watch across groups is refused: each counts its revisions by itself, so there is no order in
// which to tell what happened. Ids that the stream chooses lie apart for each group.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>

#include "core/api/keyspace.h"
#include "core/api/watch.h"
#include "engine/engine.h"

namespace capstan::node {

class KeyspaceWatches final : public WatchStream {
 public:
  // What is found lives as long as the machine; a group may be over before. `rules`: null while
  // they are not known.
  struct From {
    std::function<const KeyspaceRules*()> rules;
    std::function<Engine*(Epoch)> engine_of;
    std::function<std::optional<Refusal>(const KeyspaceRule&, const Caller&)> refusal;
  };
  KeyspaceWatches(From from, WatchOptions options, GroupId own_group,
                  std::unique_ptr<WatchStream> own)
      : from_(std::move(from)),
        options_(std::move(options)),
        own_group_(own_group),
        own_(std::move(own)) {}

  void create(WatchRequest request) override;
  void cancel(std::int64_t id) override;
  void ask_progress() override;
  std::optional<WatchMessage> next() override;
  // For temporary conditions. Clients reconnect after the end of a stream, but they abandon a
  // refused watch.
  void end_stream(Refusal why);

 private:
  struct Other {
    std::unique_ptr<WatchStream> stream;
    std::set<std::int64_t> ids;  // that it was given
    std::int64_t last = 0;       // chosen here
  };

  void refuse(std::string why);
  std::optional<WatchMessage> next_of(Epoch epoch, Other& other);

  From from_;
  const WatchOptions options_;
  const GroupId own_group_;  // that served the default keyspace when the stream was opened
  std::unique_ptr<WatchStream> own_;
  std::map<Epoch, Other> others_;
  std::deque<WatchMessage> said_;  // by the stream itself
  bool ended_ = false;
};

}  // namespace capstan::node
