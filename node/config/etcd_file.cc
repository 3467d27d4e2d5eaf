#include "node/config/etcd_file.h"

#include <yaml-cpp/yaml.h>

#include <algorithm>
#include <array>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/util/ascii.h"
#include "node/config/yaml_limits.h"

namespace capstan::node {
namespace {

// A key in a section is the flag `prefix` + key, unless kYamlRenames has it.
struct YamlSection {
  std::string_view name, prefix;
};
constexpr auto kYamlSections = std::to_array<YamlSection>({
    {"client-transport-security", ""},
    {"peer-transport-security", "peer-"},
    {"socket-options", "socket-"},
    {"discovery-config", "discovery-"},
});

struct YamlRename {
  std::string_view key, flag;
};
constexpr auto kYamlRenames = std::to_array<YamlRename>({
    {"client-transport-security.allowed-hostname", "client-cert-allowed-hostname"},
    {"client-transport-security.crl-file", "client-crl-file"},
    {"peer-transport-security.allowed-cn", "peer-cert-allowed-cn"},
    {"peer-transport-security.allowed-hostname", "peer-cert-allowed-hostname"},
    {"experimental-snapshot-catch-up-entries", "snapshot-catchup-entries"},
});
// etcd enforces this key although it has no flag, so a warning would weaken security.
constexpr std::string_view kClientCommonNames = "client-transport-security.allowed-cn";

constexpr int kYamlMergesMax = 64;  // an alias may refer to its own mapping

// YAML allows lines that end in CR alone, but yaml-cpp does not.
std::string with_line_feeds(std::string text) {
  if (!text.contains('\n')) std::ranges::replace(text, '\r', '\n');
  return text;
}

// A scalar or a list of scalars as the text of a flag. Nullopt for any other value.
std::optional<std::string> yaml_text(const YAML::Node& value) {
  if (value.IsNull()) return "";
  if (value.IsScalar()) {
    // A block scalar ends with a newline.
    return value.Scalar().substr(0, value.Scalar().find_last_not_of('\n') + 1);
  }
  if (!value.IsSequence()) return std::nullopt;
  std::string list;
  for (const YAML::Node& item : value) {
    if (item.IsNull()) continue;
    if (!item.IsScalar()) return std::nullopt;
    list += (list.empty() ? "" : ",") + item.Scalar();
  }
  return list;
}

class YamlReader {
 public:
  YamlReader(std::span<const Option> table, std::string path)
      : table_(table), path_(std::move(path)) {}

  // `section` is null at the top level. A `merged` mapping comes from a "<<" key.
  Checked<void> read_mapping(const YAML::Node& mapping, const YamlSection* section, bool merged);
  EtcdFile take() { return std::move(file_); }

 private:
  Checked<void> read_merge(const YAML::Node& value, const YamlSection* section);
  Checked<void> read_setting(const YAML::Node& key, const YAML::Node& value,
                             const YamlSection* section, bool merged);
  const Option* find_option(const std::string& key, const YamlSection* section) const;
  std::string place(const YAML::Node& node) const {
    return path_ + ": line " + std::to_string(node.Mark().line + 1) + ": ";
  }

  std::span<const Option> table_;
  std::string path_;
  EtcdFile file_;
  int merges_ = 0;
};

Checked<void> YamlReader::read_mapping(const YAML::Node& mapping, const YamlSection* section,
                                       bool merged) {
  if (mapping.IsNull()) return {};
  if (!mapping.IsMap()) {
    return wrong(place(mapping) + (section != nullptr ? std::string(section->name) + ": " : "") +
                 "expected YAML lines of the form \"key: value\".");
  }
  for (const auto& row : mapping) {
    if (!row.first.IsScalar()) return wrong(place(row.first) + "expected the name of a setting.");
    if (row.first.Scalar() == "<<") continue;
    if (auto ok = read_setting(row.first, row.second, section, merged); !ok) return ok;
  }
  // Merged keys come last, because they do not replace the mapping's own.
  const YAML::Node merge = mapping["<<"];
  return merge.IsDefined() ? read_merge(merge, section) : Checked<void>();
}

Checked<void> YamlReader::read_merge(const YAML::Node& value, const YamlSection* section) {
  if (++merges_ > kYamlMergesMax) return wrong(place(value) + "too many \"<<\" merges.");
  if (!value.IsSequence()) return read_mapping(value, section, true);
  for (const YAML::Node& item : value) {
    if (auto ok = read_merge(item, section); !ok) return ok;
  }
  return {};
}

const Option* YamlReader::find_option(const std::string& key, const YamlSection* section) const {
  std::string name = section != nullptr ? std::string(section->prefix) + key : key;
  const std::string full = section != nullptr ? std::string(section->name) + "." + key : key;
  const auto* rename = std::ranges::find(kYamlRenames, full, &YamlRename::key);
  if (rename != kYamlRenames.end()) name = rename->flag;
  if (name == "config" || name == "config-file") return nullptr;
  return find_option_named(table_, "serve", name);
}

Checked<void> YamlReader::read_setting(const YAML::Node& key, const YAML::Node& value,
                                       const YamlSection* section, bool merged) {
  const std::string name = ascii_lower(key.Scalar());
  const auto* nested = std::ranges::find(kYamlSections, name, &YamlSection::name);
  if (section == nullptr && nested != kYamlSections.end()) {
    return read_mapping(value, nested, merged);
  }
  const std::string full = section != nullptr ? std::string(section->name) + "." + name : name;
  std::optional<std::string> text = yaml_text(value);
  const Option* option = find_option(name, section);
  if (full == kClientCommonNames && text != "") {
    return wrong(place(key) + full + " is not supported; use allowed-hostname.");
  }
  if (option == nullptr) {
    std::vector<std::string_view> known;
    for (const Option& candidate : table_) known.push_back(candidate.name);
    for (const YamlSection& candidate : kYamlSections) known.push_back(candidate.name);
    const auto near = nearest(name, known);
    file_.warnings.push_back(place(key) + "unknown setting \"" + full + "\" has no effect" +
                             (near && *near != name ? "; did you mean " + *near + "?" : "."));
    return {};
  }
  if (!text) return wrong(place(key) + full + " must be a single value or a list of values.");
  const std::string flag(option->name);
  if (merged && file_.entries.contains(flag)) return {};
  if (option->kind == OptionKind::kDuration && option->etcd && option->unit != "ms" &&
      integer_value(*text)) {
    *text += "ns";
  }
  EtcdFile::Entry& entry = file_.entries[flag];
  const std::string origin = path_ + ": " + full;
  if (!entry.origin.empty() && entry.value != *text) {
    // Of two spellings etcd reads only one, so neither can be preferred silently.
    if (entry.origin != origin && text->empty()) return {};
    if (entry.origin != origin && !entry.value.empty()) {
      return wrong(place(key) + full + " contradicts " + entry.origin.substr(path_.size() + 2) +
                   "; remove one of them.");
    }
    file_.warnings.push_back(place(key) + full + " is set again; the last value is used.");
  }
  entry = {*std::move(text), origin};
  return {};
}

}  // namespace

Checked<EtcdFile> parse_etcd_file(std::span<const Option> table, const std::string& path,
                                  const std::string& text) {
  try {
    const std::string lines = with_line_feeds(text);
    check_yaml_limits(lines);
    const std::vector<YAML::Node> documents = YAML::LoadAll(lines);
    if (std::ranges::count(documents, false, &YAML::Node::IsNull) > 1) {
      return wrong(path + ": expected one YAML document, found several.");
    }
    YamlReader reader(table, path);
    for (const YAML::Node& document : documents) {
      if (auto ok = reader.read_mapping(document, nullptr, false); !ok) {
        return std::unexpected(ok.error());
      }
    }
    EtcdFile file = reader.take();
    if (file.entries.empty()) file.warnings.push_back(path + " contains no settings.");
    return file;
  } catch (const YAML::Exception& error) {
    return wrong(path + ": line " + std::to_string(error.mark.line + 1) +
                 ": invalid YAML: " + error.msg + ".");
  }
}

}  // namespace capstan::node
