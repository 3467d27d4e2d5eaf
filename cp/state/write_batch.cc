#include "cp/state/write_batch.h"

#include <cstdint>
#include <variant>

#include "core/util/check.h"
#include "cp/raft/mutants.h"
#include "datatypes/data_command.h"
#include "datatypes/data_expiry.h"
#include "datatypes/script_call.h"

namespace capstan::cp {
namespace {

bool is_batch_write(const DataCommand* command, std::uint64_t arguments) {
  return command != nullptr && arguments <= kBulkOpsMax && command->fits(arguments) &&
         command->kind != DataCommand::Kind::kReads && command->first_key == 1 &&
         !is_script(*command);
}

bool needs_current_time(const DataCommand& command) {
  return data::counts_time(command.name) && !Mutants::on(Mutant::kBatchWithoutTime);
}

// A put has no name.
struct WriteOutline {
  std::uint64_t arguments;
  ByteView name, key;
};

WriteOutline skip_write(Reader& in) {
  WriteOutline write{in.varint(), {}, {}};
  if (write.arguments > 0) write.name = in.bytes();
  write.key = in.bytes();
  if (write.arguments == 0) in.bytes();
  for (std::uint64_t at = 2; at < write.arguments && in.ok(); ++at) in.bytes();
  return write;
}

}  // namespace

bool describe_writes(WriteBatch& batch) {
  batch = {.writes = batch.writes};
  for (Reader in(batch.writes); !in.done(); ++batch.size) {
    const WriteOutline write = skip_write(in);
    const DataCommand* command = write.name.empty() ? nullptr : find_data_command(write.name);
    if (!in.ok() || (write.arguments > 0 && !is_batch_write(command, write.arguments)))
      return false;
    batch.adds_data = batch.adds_data || command == nullptr || command->adds();
    batch.counts_time = batch.counts_time || (command != nullptr && needs_current_time(*command));
  }
  return batch.size >= 1 && batch.size <= kBatchWritesMax;
}

std::size_t keys_of_writes(ByteView writes, std::span<ByteView> keys) {
  std::size_t count = 0;
  for (Reader in(writes); count < keys.size() && in.ok() && !in.done(); ++count) {
    keys[count] = skip_write(in).key.substr(0, kKeyBytesMax);
  }
  return count;
}

void WriteBatchBuilder::add_put(ByteView key, ByteView value) {
  CAPSTAN_ASSERT(size_ < kBatchWritesMax);
  put_varint(writes_, 0);
  put_bytes(writes_, key);
  put_bytes(writes_, value);
  ++size_;
  adds_data_ = true;
}

void WriteBatchBuilder::add(const DataRequest& command) {
  const DataCommand* row = command_of(command);
  CAPSTAN_ASSERT(size_ < kBatchWritesMax && is_batch_write(row, command.args.size()));
  put_varint(writes_, command.args.size());
  for (const std::string& argument : command.args) put_bytes(writes_, argument);
  ++size_;
  adds_data_ = adds_data_ || row->adds();
  counts_time_ = counts_time_ || needs_current_time(*row);
}

WriteBatchReader::WriteBatchReader() { data_.body = TxnRequest{{}, {{DataRequest()}}, {}, true}; }

void WriteBatchReader::begin(const Command& batch) {
  CAPSTAN_ASSERT(batch.request_id.empty() && batch.limits);
  in_ = Reader(std::get<WriteBatch>(batch.body).writes);
  next_id_ = batch.id;
  for (Command* command : {&put_, &data_}) {
    command->who = batch.who;
    command->knows = Mutants::on(Mutant::kBatchIgnoresEpoch) ? Epoch{UINT64_MAX} : batch.knows;
    command->checks_initial_rules = batch.checks_initial_rules;
  }
  data_.limits = batch.limits;
}

const Command* WriteBatchReader::next() {
  if (in_.done()) return nullptr;
  const std::uint64_t arguments = in_.varint();
  Command& command = arguments == 0 ? put_ : data_;
  command.id = next_id_;
  if (!Mutants::on(Mutant::kBatchSharesId)) ++next_id_.sequence.value;
  if (arguments == 0) {
    command.body = PutView{.key = in_.bytes(), .value = in_.bytes(), .from_redis = true};
  } else {
    auto& data = std::get<DataRequest>(std::get<TxnRequest>(command.body).success.front().op);
    data.args.resize(arguments);
    for (std::string& argument : data.args) argument = in_.bytes();
  }
  CAPSTAN_ASSERT(in_.ok());
  return &command;
}

}  // namespace capstan::cp
