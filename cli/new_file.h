// An output file that gets its name only when it is complete and synced. Until then it is
// PATH.part, which the destructor removes. After the first error, all calls do nothing.
#pragma once

#include <string>
#include <string_view>

#include "core/storage/write_pacer.h"

namespace capstan::node {

class NewFile {
 public:
  explicit NewFile(std::string path);
  ~NewFile();
  NewFile(const NewFile&) = delete;
  NewFile& operator=(const NewFile&) = delete;

  void write(std::string_view bytes);
  void keep();
  // The first error, or empty.
  const std::string& trouble() const { return trouble_; }

 private:
  void failed();

  const std::string path_;
  const int fd_;
  bool owned_ = false, kept_ = false;
  WritePacer pacer_;
  std::string trouble_;
};

}  // namespace capstan::node
