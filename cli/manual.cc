#include "cli/manual.h"

#include <algorithm>
#include <map>
#include <vector>

#include "cli/commands.h"
#include "core/util/version.h"
#include "node/config/options.h"

namespace capstan::node {
namespace {

// Text as it stands: no word of it is an order to troff.
std::string verbatim(std::string_view text) {
  std::string out;
  bool line_begins = true;
  for (const char c : text) {
    if (line_begins && (c == '.' || c == '\'')) out += "\\&";
    if (c == '\\') {
      out += "\\e";
    } else if (c == '-') {
      out += "\\-";
    } else {
      out += c;
    }
    line_begins = c == '\n';
  }
  return out;
}

struct FlagEntry {
  std::string usage;  // "--limit=N"
  std::string description;
  std::string flag() const { return usage.substr(0, usage.find('=')); }
  friend auto operator<=>(const FlagEntry&, const FlagEntry&) = default;
};

struct ManualSection {
  std::string title;
  std::string text = {};  // preformatted
  std::vector<FlagEntry> flags = {};
  std::string note = {};
};

// Splits a help page into its text and the rows that options_help() wrote below "Flags".
ManualSection read_section(std::string_view topic, const PageOf& page_of) {
  constexpr std::string_view kHeading = "\nFlags\n";
  const std::string page = page_of(topic);
  const std::size_t heading = page.find(kHeading);
  ManualSection section{std::string(topic), page.substr(0, heading)};
  if (!section.text.ends_with('\n')) section.text += '\n';
  if (heading == std::string::npos) return section;
  std::string_view rest = std::string_view(page).substr(heading + kHeading.size());
  while (rest.starts_with("  ")) {
    std::string_view line = rest.substr(0, rest.find('\n'));
    rest.remove_prefix(std::min(line.size() + 1, rest.size()));
    if (line.starts_with("  --") || section.flags.empty()) {
      const std::size_t end = std::min(line.find(' ', 2), line.size());
      section.flags.push_back({std::string(line.substr(2, end - 2)), ""});
      line.remove_prefix(end);
    }
    std::string& description = section.flags.back().description;
    description += (description.empty() ? "" : " ") + std::string(trim_whitespace(line));
  }
  return section;
}

void append_item(std::string& list, std::string_view item) {
  list += (list.empty() ? "" : ", ") + std::string(item);
}

bool command_takes(std::string_view command, const std::string& flag) {
  return std::ranges::any_of(option_table(), [&](const Option& option) {
    return option.name == flag.substr(2) && takes(option, command);
  });
}

bool is_client_command(std::string_view command) { return command_takes(command, "--endpoints"); }

// Adds the client commands that do not accept a common flag to its description.
void note_exceptions(FlagEntry& entry) {
  std::string exceptions;
  for (const std::string_view command : command_names()) {
    if (is_client_command(command) && !command_takes(command, entry.flag())) {
      append_item(exceptions, command);
    }
  }
  if (!exceptions.empty()) entry.description += " (not for " + exceptions + ")";
}

// Replaces each flag that an earlier section describes by a cross-reference. `described` maps a
// flag to the title of that section.
void remove_repeats(ManualSection& section, std::map<FlagEntry, std::string>& described) {
  std::map<std::string, std::vector<std::string>> repeats;
  std::erase_if(section.flags, [&](const FlagEntry& entry) {
    const auto [first, is_new] = described.emplace(entry, section.title);
    if (!is_new) repeats[first->second].push_back(entry.flag());
    return !is_new;
  });
  if (section.title == "restore-backup") return;  // its synopsis refers to the serve flags
  for (const auto& [title, flags] : repeats) {
    for (const std::string& flag : flags) append_item(section.note, flag);
    section.note += " (see " + title + ")";
  }
  if (!section.note.empty()) section.note = "Also: " + section.note + ".";
}

std::vector<ManualSection> manual_sections(const PageOf& page_of) {
  // The auth command has every common flag and no other.
  const std::vector<FlagEntry> common_flags = read_section("auth", page_of).flags;
  ManualSection common{.title = "Common flags", .flags = common_flags};
  std::map<FlagEntry, std::string> described;
  remove_repeats(common, described);
  std::ranges::for_each(common.flags, note_exceptions);

  std::vector<ManualSection> sections{{"Configuration", page_of("config")}};
  std::string clients;
  for (const std::string_view topic : command_names()) {
    if (topic == "help" || topic == "version" || topic == "config") continue;
    ManualSection section = read_section(topic, page_of);
    if (is_client_command(topic)) {
      append_item(clients, topic);
      for (const FlagEntry& entry : common_flags) std::erase(section.flags, entry);
    }
    remove_repeats(section, described);
    sections.push_back(std::move(section));
  }
  common.note = "These flags apply to " + clients + ".";
  sections.insert(sections.begin() + 1, std::move(common));
  return sections;
}

std::string markdown_lines(const std::string& text, const std::string& indent = "") {
  std::string out;
  for (const std::string& line : wrap_words(text, 100 - indent.size())) {
    out += (out.empty() ? "" : indent) + line + "\n";
  }
  return out;
}

}  // namespace

std::string man_page(const PageOf& page_of) {
  std::string out =
      ".TH CAPSTAN 1 \"\" \"capstan " + std::string(kVersion) +
      "\" \"\"\n.nh\n.ad l\n.SH NAME\ncapstan \\- replicated key\\-value store with CP and AP "
      "modes\n.SH SYNOPSIS\n.B capstan\nCOMMAND [ARGUMENT ...] [FLAGS]\n"
      ".SH COMMANDS\n.nf\n" +
      verbatim(all_commands()) + ".fi\n";
  for (const ManualSection& section : manual_sections(page_of)) {
    std::string heading = section.title;
    for (char& c : heading) c = static_cast<char>(c >= 'a' && c <= 'z' ? c - 32 : c);
    out += ".SH " + verbatim(heading) + "\n.nf\n" + verbatim(section.text) + ".fi\n";
    for (const FlagEntry& entry : section.flags) {
      out += ".TP\n.B " + verbatim(entry.usage) + "\n" + verbatim(entry.description) + "\n";
    }
    if (!section.note.empty()) out += ".PP\n" + verbatim(section.note) + "\n";
  }
  return out;
}

std::string reference_page(const PageOf& page_of) {
  std::string out =
      "# Command and configuration reference\n\n"
      "`capstan help reference` generates this page. `capstan help COMMAND` shows one command.\n\n"
      "```\n" +
      all_commands() + "```\n";
  for (const ManualSection& section : manual_sections(page_of)) {
    out += "\n## " + section.title + "\n";
    if (!section.text.empty()) out += "\n```\n" + section.text + "```\n";
    if (!section.flags.empty()) out += "\n";
    for (const FlagEntry& entry : section.flags) {
      out += markdown_lines("- `" + entry.usage + "`: " + entry.description, "  ");
    }
    if (!section.note.empty()) out += "\n" + markdown_lines(section.note);
  }
  return out;
}

}  // namespace capstan::node
