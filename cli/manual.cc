#include "cli/manual.h"

#include <algorithm>
#include <map>
#include <vector>

#include "cli/help.h"
#include "core/util/version.h"
#include "node/config/options.h"
#include "node/config/terminal.h"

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

ManualSection section_of(const Subcommand& command) {
  ManualSection section{std::string(command.name), help_text(command)};
  for (const Option& option : options_of(command)) {
    section.flags.push_back({flag_usage(option), flag_description(option)});
  }
  return section;
}

// Adds the client commands that do not accept a common flag to its description.
void note_exceptions(Registry registry, FlagEntry& entry) {
  std::vector<std::string> exceptions;
  for (const Subcommand* command : registry) {
    if (is_client(*command) && std::ranges::count(section_of(*command).flags, entry) == 0) {
      exceptions.emplace_back(command->name);
    }
  }
  if (!exceptions.empty()) entry.description += " (not for " + comma_separated(exceptions) + ")";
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
    section.note +=
        (section.note.empty() ? "" : ", ") + comma_separated(flags) + " (see " + title + ")";
  }
  if (!section.note.empty()) section.note = "Also: " + section.note + ".";
}

std::vector<ManualSection> manual_sections(Registry registry) {
  // The auth command has every common flag and no other.
  const std::vector<FlagEntry> common_flags = section_of(*find_subcommand(registry, "auth")).flags;
  ManualSection common{.title = "Common flags", .flags = common_flags};
  std::map<FlagEntry, std::string> described;
  remove_repeats(common, described);
  for (FlagEntry& entry : common.flags) note_exceptions(registry, entry);

  std::vector<ManualSection> sections{
      {"Configuration", help_page(*find_subcommand(registry, "config"))}};
  std::vector<std::string> clients;
  for (const std::string_view topic : help_topics(registry)) {
    if (topic == "help" || topic == "version" || topic == "config") continue;
    const Subcommand& command = *find_subcommand(registry, topic);
    ManualSection section = section_of(command);
    if (is_client(command)) {
      clients.emplace_back(topic);
      for (const FlagEntry& entry : common_flags) std::erase(section.flags, entry);
    }
    remove_repeats(section, described);
    sections.push_back(std::move(section));
  }
  common.note = "These flags apply to " + comma_separated(clients) + ".";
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

std::string man_page(Registry registry) {
  std::string out =
      ".TH CAPSTAN 1 \"\" \"capstan " + std::string(kVersion) +
      "\" \"\"\n.nh\n.ad l\n.SH NAME\ncapstan \\- replicated key\\-value store with CP and AP "
      "modes\n.SH SYNOPSIS\n.B capstan\nCOMMAND [ARGUMENT ...] [FLAGS]\n"
      ".SH COMMANDS\n.nf\n" +
      verbatim(command_overview(registry)) + ".fi\n";
  for (const ManualSection& section : manual_sections(registry)) {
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

std::string reference_page(Registry registry) {
  std::string out =
      "# Command and configuration reference\n\n"
      "`capstan help reference` generates this page. `capstan help COMMAND` shows one command.\n\n"
      "```\n" +
      command_overview(registry) + "```\n";
  for (const ManualSection& section : manual_sections(registry)) {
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
