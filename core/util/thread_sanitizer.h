// What ThreadSanitizer has to be told about file descriptors. It sees neither openat nor how libuv
// closes a socket: a file that gets a closed socket's number still is that socket to it, and the
// two threads "race".
#pragma once

#if defined(__SANITIZE_THREAD__)
extern "C" {
void AnnotateIgnoreWritesBegin(const char* file, int line);
void AnnotateIgnoreWritesEnd(const char* file, int line);
void __sanitizer_syscall_pre_impl_close(long fd);
}
#endif

namespace capstan {

// While it lives, what this thread opens and closes is not taken for a use of what had the same
// numbers. For libraries that open files themselves.
class OpensUnseen {
 public:
#if defined(__SANITIZE_THREAD__)
  OpensUnseen() { AnnotateIgnoreWritesBegin(__FILE__, __LINE__); }
  ~OpensUnseen() { AnnotateIgnoreWritesEnd(__FILE__, __LINE__); }
#else
  OpensUnseen() {}
  ~OpensUnseen() {}
#endif
  OpensUnseen(const OpensUnseen&) = delete;
  OpensUnseen& operator=(const OpensUnseen&) = delete;
};

// The file that has this number is new.
inline void new_to_the_sanitizer([[maybe_unused]] int fd) {
#if defined(__SANITIZE_THREAD__)
  if (fd < 0) return;
  const OpensUnseen unseen;
  __sanitizer_syscall_pre_impl_close(fd);
#endif
}

}  // namespace capstan
