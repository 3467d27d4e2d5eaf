#include "node/config/yaml_limits.h"

#include <yaml-cpp/eventhandler.h>
#include <yaml-cpp/yaml.h>

#include <cstddef>
#include <map>
#include <sstream>
#include <utility>
#include <vector>

namespace capstan::node {
namespace {

constexpr std::size_t kYamlDepthMax = 64, kYamlValuesMax = 10'000, kYamlBytesMax = 1 << 20;

class YamlMeter final : public YAML::EventHandler {
 public:
  // yaml-cpp 0.7 reports an empty document again and again at a token that it cannot use.
  void OnDocumentStart(const YAML::Mark& mark) override {
    if (std::exchange(document_at_, mark.pos) == mark.pos) {
      throw YAML::ParserException(mark, "unexpected character after the document");
    }
    anchors_.clear();
  }
  void OnDocumentEnd() override {}
  void OnNull(const YAML::Mark& mark, YAML::anchor_t) override { add(mark, {1, 0}); }
  void OnAlias(const YAML::Mark& mark, YAML::anchor_t anchor) override {
    const auto known = anchors_.find(anchor);
    add(mark, known != anchors_.end() ? known->second : Size{1, 0});
  }
  void OnScalar(const YAML::Mark& mark, const std::string&, YAML::anchor_t anchor,
                const std::string& value) override {
    add(mark, anchors_[anchor] = {1, value.size()});
  }
  void OnSequenceStart(const YAML::Mark& mark, const std::string&, YAML::anchor_t anchor,
                       YAML::EmitterStyle::value) override {
    enter(mark, anchor);
  }
  void OnSequenceEnd() override { leave(); }
  void OnMapStart(const YAML::Mark& mark, const std::string&, YAML::anchor_t anchor,
                  YAML::EmitterStyle::value) override {
    enter(mark, anchor);
  }
  void OnMapEnd() override { leave(); }

 private:
  struct Size {
    std::size_t values = 0, bytes = 0;
  };

  void add(const YAML::Mark& mark, Size size) {
    total_.values += size.values;
    total_.bytes += size.bytes;
    if (total_.values > kYamlValuesMax || total_.bytes > kYamlBytesMax) {
      throw YAML::ParserException(mark, "more than 10,000 values or 1 MiB, including aliases");
    }
  }
  void enter(const YAML::Mark& mark, YAML::anchor_t anchor) {
    if (open_.size() == kYamlDepthMax) throw YAML::ParserException(mark, "more than 64 levels");
    open_.emplace_back(anchor, total_);
    add(mark, {1, 0});
  }
  void leave() {
    const auto [anchor, before] = open_.back();
    open_.pop_back();
    anchors_[anchor] = {total_.values - before.values, total_.bytes - before.bytes};
  }

  Size total_;
  std::map<YAML::anchor_t, Size> anchors_;
  std::vector<std::pair<YAML::anchor_t, Size>> open_;
  int document_at_ = -1;
};

}  // namespace

void check_yaml_limits(const std::string& text) {
  std::istringstream in(text);
  YAML::Parser parser(in);
  YamlMeter meter;
  while (parser.HandleNextDocument(meter)) {
  }
}

}  // namespace capstan::node
