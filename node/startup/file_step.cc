#include "node/startup/file_step.h"

#include "core/util/trace.h"

namespace capstan::node {
namespace {

Status apply_file_step(FileSystem& files, const FileStep& step) {
  using enum FileStep::Action;
  const std::string path = step.directory + "/" + step.name;
  if (step.action == kLink) return files.link(path, step.directory + "/" + step.target);
  if (step.action == kMove) return files.move(path, step.target);
  if (step.action == kRemoveTree) return files.remove_tree(path);

  const Result<std::unique_ptr<Directory>> opened = files.open(step.directory, false);
  if (!opened) return std::unexpected(opened.error());
  Directory& directory = **opened;
  if (step.action == kRename) return directory.rename(step.name, step.target);
  if (step.action == kRemove) {
    const Status removed = directory.remove(step.name);
    return !removed && removed.error().code == ErrorCode::kNotFound ? Status() : removed;
  }
  if (step.action == kMark) {
    const Result<std::unique_ptr<File>> mark = directory.create(step.name);
    if (!mark && mark.error().code != ErrorCode::kExists) return std::unexpected(mark.error());
  }
  return directory.sync();
}

}  // namespace

Status run_file_step(FileSystem& files, const FileStep& step) {
  using enum FileStep::Tolerates;
  Status done = apply_file_step(files, step);
  if (done || step.tolerates == kNothing) return done;
  if (step.tolerates == kNoSpace && done.error().code != ErrorCode::kNoSpace) return done;
  const bool is_link = step.action == FileStep::Action::kLink;
  trace(Level::kWarn, is_link ? "base_not_kept" : "store_marker_failed", done.error().context);
  return {};
}

}  // namespace capstan::node
