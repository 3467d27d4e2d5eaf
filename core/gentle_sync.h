// A sync that lets others on the same disk come in between.
//
// LMDB writes all pages of a commit and syncs them at once. That is tens of megabytes, and a sync
// of the log that comes meanwhile waits behind all of them (docs/design-notes.md). LMDB has no seam
// for this, but it calls the C library's fdatasync(); ours takes its place in this program and,
// where it was asked to, has the pages written a slice at a time first. What is durable when, is as
// before.
#pragma once

namespace capstan {

// While it lives, fdatasync() on this thread is gentle, and takes longer.
class GentleSync {
 public:
  GentleSync();
  ~GentleSync();
  GentleSync(const GentleSync&) = delete;
  GentleSync& operator=(const GentleSync&) = delete;

  // How many slices this thread's syncs have passed, ever.
  static unsigned long slices();
};

}  // namespace capstan
