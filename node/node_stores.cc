#include "node/node_stores.h"

#include <algorithm>
#include <charconv>
#include <chrono>
#include <filesystem>
#include <system_error>
#include <utility>

#include "core/trace.h"
#include "node/entropy.h"
#include "node/loop_disk.h"
#include "node/recovered.h"

namespace capstan::node {
namespace {

constexpr std::chrono::seconds kTryAgain{1};

}  // namespace

struct NodeStores::Parts {
  DataDir data;
  std::optional<LoopDisk> disk = {};
};

class NodeStores::LocalStore final : public Store {
 public:
  LocalStore(NodeStores& stores, Epoch epoch, DataDir data, net::DiskThreadOptions options)
      : stores_(stores), epoch_(epoch), parts_(std::make_shared<Parts>(std::move(data))) {
    node = parts_->data.identity.node;
    incarnation = parts_->data.identity.incarnation;
    recovered = recovered_from(parts_->data);
    parts_->disk.emplace(stores.loop_, parts_->data, std::move(options));
  }
  ~LocalStore() override { stores_.close(epoch_, std::move(parts_)); }
  Base& base() override { return *parts_->data.base; }
  Disk& disk() override { return *parts_->disk; }

 private:
  NodeStores& stores_;
  const Epoch epoch_;
  std::shared_ptr<Parts> parts_;
};

net::DiskThreadOptions disk_options_of(const ServeConfig& config, Mode mode,
                                       std::optional<Durability> durability) {
  net::DiskThreadOptions options;
  options.durability = durability.value_or(config.durability);
  options.gathers = mode == Mode::kAp && options.durability == Durability::kNone;
  if (config.free_bytes_min) {
    options.free_bytes_min = *config.free_bytes_min;
    options.free_share_min = 0;
  }
  return options;
}

void NodeStores::begin(std::function<void(const std::stop_token&)> work) {
  std::erase_if(work_, [](const Work& one) { return one.done->load(); });
  auto done = std::make_shared<std::atomic<bool>>(false);
  work_.push_back({done, std::jthread([done, work = std::move(work)](const std::stop_token& stop) {
                     work(stop);
                     *done = true;
                   })});
}

void NodeStores::open(Epoch epoch, std::optional<Durability> durability, Opened opened) {
  const Mode mode = epoch == kLogStore ? Mode::kCp : Mode::kAp;
  DataDirOptions options;
  options.path = path_of(epoch);
  options.want = {
      mode, cluster_, config_.name, config_.list_text, config_.self, config_.token_hash()};
  options.segment_bytes = config_.wal_segment_bytes;
  if (epoch != kLogStore) {
    options.segment_bytes = std::min(options.segment_bytes, kWalSegmentBytesKeyspace);
  }
  options.entropy = entropy();
  begin([this, alive = alive_, epoch, mode, durability, options = std::move(options),
         opened = std::make_shared<Opened>(std::move(opened))](const std::stop_token& stop) {
    Result<DataDir> data = open_data_dir(options);
    while (!data && !stop.stop_requested()) {
      trace(Level::kError, "keyspace_closed",
            "cannot open a keyspace, retrying: " + data.error().context);
      for (int i = 0; i < 10 && !stop.stop_requested(); ++i) {
        std::this_thread::sleep_for(kTryAgain / 10);
      }
      data = open_data_dir(options);
    }
    if (!data) return;
    loop_.post([this, alive, epoch, mode, durability, opened,
                data = std::make_shared<DataDir>(*std::move(data))] {
      if (!*alive) return;
      met_(data->identity.node);
      (*opened)(std::make_unique<LocalStore>(*this, epoch, std::move(*data),
                                             disk_options_of(config_, mode, durability)));
    });
  });
}

void NodeStores::close(Epoch epoch, std::shared_ptr<Parts> parts) {
  parts->disk->deliver_no_more();
  closing_[epoch] = false;
  begin([this, alive = alive_, epoch, parts = std::move(parts)](const std::stop_token&) mutable {
    parts->disk->close();
    // What was not delivered may hold what is the loop's.
    loop_.post([this, alive, epoch, parts = std::move(parts)]() mutable {
      parts.reset();
      if (!*alive) return;
      if (closing_.extract(epoch).mapped()) remove({path_of(epoch)});
    });
  });
}

void NodeStores::keep_only(const std::vector<Epoch>& epochs, Epoch last) {
  std::vector<std::filesystem::path> gone;
  std::error_code error;
  for (std::filesystem::directory_iterator at(directory(), error), end; !error && at != end;
       at.increment(error)) {
    const std::string name = at->path().filename();
    Epoch epoch;
    const auto read = std::from_chars(name.data(), name.data() + name.size(), epoch.value);
    const bool is_epoch = read.ec == std::errc{} && read.ptr == name.data() + name.size();
    if (!is_epoch || epoch > last || std::ranges::find(epochs, epoch) != epochs.end()) continue;
    if (const auto closing = closing_.find(epoch); closing != closing_.end()) {
      closing->second = true;
    } else {
      gone.push_back(at->path());
    }
  }
  if (!gone.empty()) remove(std::move(gone));
}

void NodeStores::remove(std::vector<std::filesystem::path> gone) {
  begin([gone = std::move(gone)](const std::stop_token&) {
    for (const std::filesystem::path& path : gone) {
      std::error_code failed;
      std::filesystem::remove_all(path, failed);
      if (failed == std::errc::no_such_file_or_directory) continue;  // somebody was quicker
      if (failed) trace(Level::kWarn, "keyspace_left", path.string() + ": " + failed.message());
    }
  });
}

}  // namespace capstan::node
