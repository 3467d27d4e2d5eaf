#include "net/grpc/grpc_protobuf.h"

#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/io/zero_copy_stream_impl_lite.h>
#include <google/protobuf/util/json_util.h>
#include <google/protobuf/util/type_resolver_util.h>

#include <iterator>
#include <memory>
#include <nlohmann/json.hpp>
#include <utility>

#include "core/util/check.h"
#include "core/util/sliced_containers.h"
#include "net/grpc/grpc_text.h"

namespace capstan::net {

namespace {

// In protobuf, a field with such a value is the same as an absent one.
bool is_default_value(const nlohmann::ordered_json& value) {
  if (value.is_string()) return value.get_ref<const std::string&>().empty();
  return value.empty() || value == false || value == 0;
}

// Removes the line breaks from all fields of type bytes, and the unknown fields that set nothing.
void normalize_json(nlohmann::ordered_json& json, const google::protobuf::Descriptor& type) {
  if (json.is_array()) {
    for (auto& element : json) normalize_json(element, type);
  }
  if (!json.is_object()) return;
  for (auto at = json.begin(); at != json.end();) {
    const auto* field = type.FindFieldByName(at.key());
    if (field == nullptr) field = type.FindFieldByCamelcaseName(at.key());
    if (field == nullptr) {
      at = is_default_value(*at) ? json.erase(at) : std::next(at);
      continue;
    }
    if (field->message_type() != nullptr) normalize_json(*at, *field->message_type());
    if (field->type() == google::protobuf::FieldDescriptor::TYPE_BYTES && at->is_string()) {
      std::erase_if(at->get_ref<std::string&>(), [](char c) { return c == '\r' || c == '\n'; });
    }
    ++at;
  }
}

Status from_strict_json(google::protobuf::Message& message, ByteView json) {
  google::protobuf::util::JsonParseOptions options;
  options.ignore_unknown_fields = false;
  const auto status =
      google::protobuf::util::JsonStringToMessage({json.data(), json.size()}, &message, options);
  if (status.ok()) return {};
  return fail(ErrorCode::kMalformed, std::string(status.message()));
}

// etcd accepts line-wrapped base64 and unknown fields, and protobuf does not.
Status from_json(google::protobuf::Message& message, ByteView json) {
  Status strict = from_strict_json(message, json);
  if (strict) return strict;
  auto parsed = nlohmann::ordered_json::parse(json, nullptr, /*allow_exceptions=*/false);
  if (parsed.is_discarded()) return strict;
  normalize_json(parsed, *message.GetDescriptor());
  message.Clear();
  return from_strict_json(message, parsed.dump());
}

// Appends to a string, and suspends the running job between the blocks.
class SlicedOutput final : public google::protobuf::io::CopyingOutputStream {
 public:
  explicit SlicedOutput(std::string& out) : out_(out) {}

  bool Write(const void* block, int size) override {
    const auto bytes = static_cast<std::size_t>(size);
    grow_in_slices(out_, bytes);
    out_.append(static_cast<const char*>(block), bytes);
    SlicedTask::count_work(bytes / kBytesPerWork);
    return true;
  }

 private:
  std::string& out_;
};

// `bytes` is the result of the last call of ByteSizeLong().
void serialize_in_slices(const google::protobuf::Message& message, std::size_t bytes,
                         std::string& out) {
  grow_in_slices(out, bytes);
  SlicedOutput sink(out);
  google::protobuf::io::CopyingOutputStreamAdaptor blocks(&sink);
  google::protobuf::io::CodedOutputStream coded(&blocks);
  message.SerializeWithCachedSizes(&coded);
}

// MessageToJsonString() with an output that can suspend the job.
void print_in_slices(const google::protobuf::Message& message, std::size_t bytes,
                     const google::protobuf::util::JsonPrintOptions& options, std::string& out) {
  namespace protobuf = google::protobuf;
  const std::string prefix = "type.googleapis.com";
  const std::unique_ptr<protobuf::util::TypeResolver> types(
      protobuf::util::NewTypeResolverForDescriptorPool(prefix,
                                                       protobuf::DescriptorPool::generated_pool()));
  std::string binary;
  serialize_in_slices(message, bytes, binary);
  protobuf::io::ArrayInputStream input(binary.data(), static_cast<int>(binary.size()));
  SlicedOutput sink(out);
  protobuf::io::CopyingOutputStreamAdaptor blocks(&sink);
  const auto status = protobuf::util::BinaryToJsonStream(
      types.get(), prefix + '/' + std::string(message.GetTypeName()), &input, &blocks, options);
  CAPSTAN_ASSERT(status.ok());
}

}  // namespace

Status parse_message(google::protobuf::Message& message, ByteView bytes, Syntax syntax) {
  if (syntax == Syntax::kJson) return from_json(message, bytes);
  if (message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return {};
  return fail(ErrorCode::kMalformed, "not a valid " + std::string(message.GetDescriptor()->name()));
}

void append_message(const google::protobuf::Message& message, std::size_t bytes, std::string& out) {
  // protobuf's bound; the engine's bounds are lower
  CAPSTAN_ASSERT(bytes < std::size_t{1} << 31);
  const std::size_t at = out.size();
  if (SlicedTask::can_suspend()) {
    grow_in_slices(out, kGrpcPrefixBytes + bytes);
    out.resize(at + kGrpcPrefixBytes);
    write_grpc_prefix(out.data() + at, static_cast<std::uint32_t>(bytes));
    return serialize_in_slices(message, bytes, out);
  }
  out.resize(at + kGrpcPrefixBytes + bytes);
  write_grpc_prefix(out.data() + at, static_cast<std::uint32_t>(bytes));
  auto* const begin = reinterpret_cast<std::uint8_t*>(out.data() + at + kGrpcPrefixBytes);
  const std::uint8_t* const end = message.SerializeWithCachedSizesToArray(begin);
  CAPSTAN_ASSERT(end == begin + bytes);
}

std::string as_json(const google::protobuf::Message& message) {
  std::string out;
  const std::size_t bytes = message.ByteSizeLong();
  out.reserve(bytes / 5 * 7);  // base64; doubling would need three times as much
  google::protobuf::util::JsonPrintOptions options;
  options.preserve_proto_field_names = true;
  if (SlicedTask::can_suspend()) {
    print_in_slices(message, bytes, options, out);
    return out;
  }
  const auto status = google::protobuf::util::MessageToJsonString(message, &out, options);
  CAPSTAN_ASSERT(status.ok());
  return out;
}

void fill(etcdserverpb::ResponseHeader& to, const ReplyHeader& header) {
  to.set_cluster_id(header.cluster.value);
  to.set_member_id(header.member.value);
  to.set_revision(static_cast<std::int64_t>(header.revision.value));
  to.set_raft_term(header.term.value);
}

void fill(mvccpb::KeyValue& to, KeyValue& kv) {
  to.set_key(std::move(kv.key));
  to.set_create_revision(static_cast<std::int64_t>(kv.create_revision.value));
  to.set_mod_revision(static_cast<std::int64_t>(kv.mod_revision.value));
  to.set_version(static_cast<std::int64_t>(kv.version));
  to.set_value(std::move(kv.value));
  to.set_lease(kv.lease);
  SlicedTask::count_work();
}

}  // namespace capstan::net
