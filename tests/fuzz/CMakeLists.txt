# Fuzz targets: cmake -DCAPSTAN_FUZZ=ON -DCAPSTAN_SANITIZE=address -DCMAKE_CXX_COMPILER=clang++-19,
# then run one with a corpus directory or -runs=N. Each FILE_fuzz.cc is an executable. What they test
# is compiled for them once more, so that libFuzzer sees every branch of it; ASan and UBSan watch.
if(NOT CMAKE_CXX_COMPILER_ID MATCHES Clang OR NOT CAPSTAN_SANITIZE STREQUAL "address")
  message(FATAL_ERROR
    "CAPSTAN_FUZZ needs clang, which brings libFuzzer, and CAPSTAN_SANITIZE=address")
endif()

# Redis's commands, and those on the data they work on, are many files: new ones come by themselves.
file(GLOB commands RELATIVE ${CMAKE_SOURCE_DIR} CONFIGURE_DEPENDS
  ${CMAKE_SOURCE_DIR}/core/data_*.cc ${CMAKE_SOURCE_DIR}/net/resp_*.cc)
list(REMOVE_ITEM commands core/data_dir.cc)
set(fuzzed ${commands}
  core/wal_format.cc core/identity.cc core/hash.cc core/check.cc core/key_range.cc core/keyspace.cc
  core/reply.cc core/request.cc core/time.cc core/element.cc core/expiry.cc core/json_path.cc core/memtable.cc core/request_check.cc
  core/table.cc
  cp/config.cc
  ap/group.cc ap/packed.cc ap/packed_bodies.cc
  # between nodes
  net/frame.cc net/peer_hello.cc net/codec_cp.cc net/codec_ap.cc
  # the front door
  net/absent.cc net/backup_call.cc net/sha256.cc net/grpc_messages.cc net/grpc_protobuf.cc
  net/grpc_replies.cc net/grpc_service_messages.cc net/grpc_text.cc net/json_text.cc net/reasons.cc
  net/reply_text.cc net/service_call.cc net/service_claim.cc net/service_observe.cc
  net/service_step.cc net/grpc_server.cc net/grpc_talk.cc net/grpc_range.cc net/grpc_backup.cc
  net/grpc_stream.cc net/grpc_watch.cc net/grpc_keep_alive.cc net/grpc_service.cc net/grpc_health.cc
  net/http_server.cc net/http_routes.cc net/http_pages.cc net/json_request.cc net/json_reply.cc net/json_reply_read.cc
  tests/support/fake_handler.cc tests/support/fault_fs.cc core/memory_base.cc
  tests/net/h2_script.cc)
list(TRANSFORM fuzzed PREPEND ${CMAKE_SOURCE_DIR}/)
add_library(capstan_fuzzed STATIC)
set(fuzzed_net ${fuzzed})
list(FILTER fuzzed_net INCLUDE REGEX "/net/[^/]+$")
capstan_unit(capstan_fuzzed client
  FILES ../../net/codec_cp.cc ../../net/json_reply_read.cc ../../net/peer_hello.cc ../net/h2_script.cc)
capstan_unit(capstan_fuzzed server FILES ../../net/json_request.cc ${fuzzed_net}
  LOCAL ${CAPSTAN_NET_LOCALS})
capstan_unit(capstan_fuzzed core FILES ${fuzzed})
target_compile_options(capstan_fuzzed PRIVATE -O1 -fsanitize=fuzzer-no-link)
target_link_libraries(capstan_fuzzed PUBLIC capstan_warnings capstan_schema PkgConfig::NGHTTP2
  PkgConfig::MPFR OpenSSL::Crypto ${HTTP_PARSER} capstan_web)

add_custom_target(fuzzers)
set(names wal frame codec_cp codec_ap grpc http resp)
set(CAPSTAN_FUZZERS ${names} PARENT_SCOPE)
foreach(name IN LISTS names)
  add_executable(${name}_fuzz ${name}_fuzz.cc)
  target_compile_options(${name}_fuzz PRIVATE -O1 -fsanitize=fuzzer)
  target_link_options(${name}_fuzz PRIVATE -fsanitize=fuzzer)
  target_link_libraries(${name}_fuzz PRIVATE capstan_fuzzed)
  add_dependencies(fuzzers ${name}_fuzz)
endforeach()
