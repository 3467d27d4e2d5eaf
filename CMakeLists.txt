cmake_minimum_required(VERSION 3.22)
project(capstan VERSION 0.1.0 LANGUAGES C CXX)

# One static library a folder; its link line is its row in the table of floors
# (docs/architecture.md), and tests/tidy_test.cc holds the #include lines to the same table.

set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE Release)
endif()
# Assertions stay on in release builds (CAPSTAN_ASSERT does not look at NDEBUG).
set(CMAKE_CXX_FLAGS_RELEASE "-O2 -g1")
set(CMAKE_CXX_FLAGS_DEBUG "-O1 -g1 -fno-omit-frame-pointer")
if(CMAKE_CXX_COMPILER_ID MATCHES Clang)
  # Under ASan a file costs twice as much at -O1 as at -O0; only what the simulator runs gets it.
  set(CMAKE_CXX_FLAGS_DEBUG "-O0 -g1 -fno-omit-frame-pointer")
  add_compile_options(-Wno-deprecated-declarations)  # libstdc++ 12 deprecates what it uses itself
endif()

set(CAPSTAN_SANITIZE "" CACHE STRING "address (with undefined), thread, or empty")
option(CAPSTAN_TESTS "build the tests" ON)
option(CAPSTAN_BENCH "build the micro benchmarks" OFF)
if(CAPSTAN_SANITIZE AND CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  # GCC 12 with sanitizers warns of <regex> itself and, with precompiled headers, of std::string.
  add_compile_options(-Wno-maybe-uninitialized -Wno-array-bounds -Wno-stringop-overflow)
endif()
option(CAPSTAN_FUZZ "build the fuzz targets (clang, CAPSTAN_SANITIZE=address)" OFF)
if(CAPSTAN_SANITIZE STREQUAL "address")
  # Without what AddressSanitizer reports by itself, which takes a quarter of the time to compile.
  add_compile_options(-fsanitize=address,undefined -fno-sanitize=object-size -fno-sanitize-recover=all)
  add_link_options(-fsanitize=address,undefined)
elseif(CAPSTAN_SANITIZE STREQUAL "thread")
  add_compile_options(-fsanitize=thread)
  add_link_options(-fsanitize=thread)
endif()

find_program(CCACHE ccache)
if(CCACHE)
  set(CMAKE_CXX_COMPILER_LAUNCHER ${CMAKE_COMMAND} -E env
    CCACHE_SLOPPINESS=pch_defines,time_macros,include_file_mtime,include_file_ctime
    CCACHE_BASEDIR=${CMAKE_SOURCE_DIR} CCACHE_NOHASHDIR=1 ${CCACHE})
endif()

find_package(PkgConfig REQUIRED)
find_package(Threads REQUIRED)
find_package(Protobuf REQUIRED)
find_package(CapnProto REQUIRED)
pkg_check_modules(UV REQUIRED IMPORTED_TARGET libuv)
pkg_check_modules(LMDB REQUIRED IMPORTED_TARGET lmdb)
pkg_check_modules(SODIUM REQUIRED IMPORTED_TARGET libsodium)
pkg_check_modules(NGHTTP2 REQUIRED IMPORTED_TARGET libnghttp2)
pkg_check_modules(EDIT REQUIRED IMPORTED_TARGET libedit)
pkg_check_modules(SYSTEMD REQUIRED IMPORTED_TARGET libsystemd)
pkg_check_modules(SIMDJSON REQUIRED IMPORTED_TARGET simdjson)
find_package(absl REQUIRED)
find_package(spdlog REQUIRED)
find_package(OpenSSL 3.0 REQUIRED)
find_library(HTTP_PARSER http_parser REQUIRED)
if(NOT CAPSTAN_SANITIZE)  # those bring their own malloc
  pkg_check_modules(JEMALLOC REQUIRED IMPORTED_TARGET jemalloc)
endif()

# With CMAKE_UNITY_BUILD=ON half a folder is compiled as one file, in less than half of the time: for
# builds that are made from nothing, as those of ./run. Names that two files of a folder both have for
# themselves collide there; then one of them is compiled alone. core/check.cc is in two libraries; of
# core/table.cc and net/uv_tcp.cc GCC believes there what is not so.
set(CMAKE_UNITY_BUILD_BATCH_SIZE 27)
set(CAPSTAN_ALONE
  core/check.cc core/data_command.cc core/table.cc
  lab/check_main.cc lab/compare_main.cc lab/demo_main.cc lab/history_read.cc lab/learn_main.cc
  lab/maelstrom.cc lab/maelstrom_main.cc lab/replay_main.cc
  net/codec_cp.cc net/grpc_client.cc net/grpc_client_messages.cc net/grpc_service_messages.cc
  net/http_client.cc net/json_request.cc net/json_request_write.cc net/reasons.cc
  net/resp_commands.cc net/resp_server.cc net/uv_tcp.cc node/incident_log.cc)
list(TRANSFORM CAPSTAN_ALONE PREPEND ${CMAKE_SOURCE_DIR}/)
set_source_files_properties(${CAPSTAN_ALONE} PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)

add_library(capstan_warnings INTERFACE)
target_compile_options(capstan_warnings INTERFACE -Wall -Wextra -Wpedantic -Wconversion -Werror)
target_include_directories(capstan_warnings INTERFACE ${CMAKE_SOURCE_DIR})

function(capstan_floor name)
  file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/${name}/*.cc)
  list(FILTER sources EXCLUDE REGEX "/main\\.cc$")
  if(NOT sources)
    set(sources ${CMAKE_SOURCE_DIR}/core/check.cc)  # a floor without code yet
  endif()
  add_library(capstan_${name} STATIC ${sources})
  target_link_libraries(capstan_${name} PUBLIC capstan_warnings ${ARGN})
  if(CMAKE_CXX_COMPILER_ID MATCHES Clang AND name MATCHES "^(core|crdt|cp|ap)$")
    target_compile_options(capstan_${name} PRIVATE -O1)
  endif()
endfunction()

capstan_floor(core Threads::Threads PRIVATE PkgConfig::LMDB PkgConfig::SODIUM spdlog::spdlog)
capstan_floor(crdt capstan_core)
capstan_floor(cp capstan_core)
capstan_floor(ap capstan_core capstan_crdt absl::btree)
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND CMAKE_UNITY_BUILD AND NOT CAPSTAN_SANITIZE)
  # In half a folder as one file GCC's budget for inlining ends before the path of a write does.
  target_compile_options(capstan_ap PRIVATE --param=inline-unit-growth=200)
endif()
capstan_floor(web)
file(GLOB pages CONFIGURE_DEPENDS web/*.html web/*.css web/*.js web/*.svg)
set_source_files_properties(web/files.cc PROPERTIES OBJECT_DEPENDS "${pages}"
  COMPILE_DEFINITIONS CAPSTAN_WEB="${CMAKE_SOURCE_DIR}/web/")
capstan_floor(net capstan_core capstan_cp capstan_ap
  PRIVATE capstan_web PkgConfig::UV PkgConfig::NGHTTP2 CapnProto::capnp OpenSSL::SSL ${HTTP_PARSER})
capstan_floor(node capstan_core capstan_cp capstan_ap capstan_net
  PRIVATE PkgConfig::SODIUM PkgConfig::SYSTEMD)
capstan_floor(lab capstan_core capstan_cp capstan_ap capstan_web capstan_net capstan_node
  PRIVATE PkgConfig::EDIT PkgConfig::SIMDJSON)

# Reading the standard library is most of what g++ does for a file of ours, so it is read once; with
# CMAKE_UNITY_BUILD it is anyway. That a file lacks an #include of it is therefore found by tests/tidy.
set(CAPSTAN_PRECOMPILED <algorithm> <array> <atomic> <bit> <charconv> <cstdint> <cstring> <deque>
  <expected> <functional> <map> <memory> <optional> <set> <span> <string> <string_view>
  <unordered_map> <utility> <variant> <vector>)
if(NOT CMAKE_CXX_COMPILER_ID MATCHES Clang AND NOT CMAKE_UNITY_BUILD)
  add_library(capstan_precompiled OBJECT core/check.cc)
  target_link_libraries(capstan_precompiled PRIVATE capstan_warnings)
  target_precompile_headers(capstan_precompiled PRIVATE ${CAPSTAN_PRECOMPILED})
  # There GCC 12, with it, takes the small buffer of a moved std::string for an overrun.
  set_source_files_properties(net/grpc_messages.cc net/tls_refusal.cc net/uv_tcp.cc
    PROPERTIES SKIP_PRECOMPILE_HEADERS ON)
  foreach(floor core crdt cp ap web net node lab)
    target_precompile_headers(capstan_${floor} REUSE_FROM capstan_precompiled)
  endforeach()
endif()

# Generated code is compiled without our warnings.
file(GLOB protos CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/net/schema/*.proto)
file(GLOB schemas CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/net/schema/*.capnp)
add_library(capstan_schema STATIC)
set_target_properties(capstan_schema PROPERTIES UNITY_BUILD OFF)  # generated files share names
if(CMAKE_CXX_COMPILER_ID MATCHES Clang)
  # It refuses Cap'n Proto 0.9's headers from C++20 on; our codecs can mend that for themselves.
  set_target_properties(capstan_schema PROPERTIES CXX_STANDARD 17)
endif()
target_include_directories(capstan_schema SYSTEM PUBLIC ${CMAKE_BINARY_DIR}/schema)
target_link_libraries(capstan_schema PUBLIC protobuf::libprotobuf CapnProto::capnp)
if(protos)
  file(MAKE_DIRECTORY ${CMAKE_BINARY_DIR}/schema)
  protobuf_generate(TARGET capstan_schema LANGUAGE cpp PROTOS ${protos}
    IMPORT_DIRS ${CMAKE_SOURCE_DIR}/net/schema
    PROTOC_OUT_DIR ${CMAKE_BINARY_DIR}/schema)
endif()
if(schemas)
  file(MAKE_DIRECTORY ${CMAKE_BINARY_DIR}/schema)
  set(CAPNPC_SRC_PREFIX ${CMAKE_SOURCE_DIR}/net/schema)
  set(CAPNPC_OUTPUT_DIR ${CMAKE_BINARY_DIR}/schema)
  capnp_generate_cpp(schema_sources schema_headers ${schemas})
  target_sources(capstan_schema PRIVATE ${schema_sources})
endif()
target_link_libraries(capstan_net PRIVATE capstan_schema)

if(EXISTS ${CMAKE_SOURCE_DIR}/node/main.cc)
  add_executable(capstan node/main.cc)
  target_link_libraries(capstan PRIVATE capstan_node capstan_lab)
  if(NOT CAPSTAN_SANITIZE)
    target_link_libraries(capstan PRIVATE PkgConfig::JEMALLOC)
  endif()
endif()

include(cmake/Packaging.cmake OPTIONAL)

if(CAPSTAN_TESTS)
  enable_testing()
  add_subdirectory(tests)
endif()
if(CAPSTAN_BENCH)
  add_subdirectory(bench)
endif()
