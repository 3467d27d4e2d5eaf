cmake_minimum_required(VERSION 3.25)
project(capstan VERSION 0.5.0 LANGUAGES C CXX)

option(CAPSTAN_TESTS "Build the tests" OFF)
option(CAPSTAN_BENCH "Build the microbenchmarks" OFF)
option(CAPSTAN_FUZZ "Build the fuzz targets (needs Clang and CAPSTAN_SANITIZE=address)" OFF)
option(CAPSTAN_WERROR "Treat compiler warnings as errors" OFF)
option(CMAKE_UNITY_BUILD "Compile related files as one unit (see cmake/Units.cmake)" ON)
set(CAPSTAN_SANITIZE "" CACHE STRING "Sanitizer: address (includes undefined), thread, or empty")

include(cmake/CompilerOptions.cmake)
include(cmake/Units.cmake)

find_package(PkgConfig REQUIRED)
find_package(Threads REQUIRED)
find_package(CapnProto REQUIRED)
find_program(PROTOC protoc REQUIRED)
pkg_check_modules(PROTOBUF REQUIRED IMPORTED_TARGET protobuf)
pkg_check_modules(UV REQUIRED IMPORTED_TARGET libuv)
pkg_check_modules(LMDB REQUIRED lmdb)
# See core/storage/lmdb_pacing.h.
find_library(LMDB_ARCHIVE liblmdb.a HINTS ${LMDB_LIBRARY_DIRS} REQUIRED)
add_library(capstan_lmdb INTERFACE)
target_include_directories(capstan_lmdb SYSTEM INTERFACE ${LMDB_INCLUDE_DIRS})
target_link_libraries(capstan_lmdb INTERFACE ${LMDB_ARCHIVE}
  -Wl,--wrap=pwrite,--wrap=writev)
pkg_check_modules(MPFR REQUIRED IMPORTED_TARGET mpfr)
pkg_check_modules(SODIUM REQUIRED IMPORTED_TARGET libsodium)
pkg_check_modules(CRYPT REQUIRED IMPORTED_TARGET libxcrypt)
pkg_check_modules(NGHTTP2 REQUIRED IMPORTED_TARGET libnghttp2)
pkg_check_modules(ZLIB REQUIRED IMPORTED_TARGET zlib)
find_library(WSLAY wslay REQUIRED DOC "WebSocket framing (Debian: libwslay-dev)")
pkg_check_modules(EDIT REQUIRED IMPORTED_TARGET libedit)
pkg_check_modules(SYSTEMD REQUIRED IMPORTED_TARGET libsystemd)
pkg_check_modules(SIMDJSON REQUIRED IMPORTED_TARGET simdjson)
pkg_check_modules(PUGIXML REQUIRED IMPORTED_TARGET pugixml)
pkg_check_modules(HIREDIS REQUIRED IMPORTED_TARGET hiredis)
# This build of Lua raises errors as C++ exceptions, so destructors run.
pkg_check_modules(LUA REQUIRED lua5.1-c++)
add_library(capstan_lua INTERFACE)
target_include_directories(capstan_lua SYSTEM INTERFACE ${LUA_INCLUDE_DIRS})
# It is linked statically, so that an update cannot change the result of a logged script.
foreach(part cjson bitop c++)
  find_library(LUA_ARCHIVE_${part} liblua5.1-${part}.a REQUIRED)
  target_link_libraries(capstan_lua INTERFACE ${LUA_ARCHIVE_${part}})
endforeach()
# See lua_math.cc, lua_numbers.cc and lua_charges.cc in net/script.
foreach(name __sprintf_chk strcoll strtod _Z10luaO_str2dPKcPd _Z12luaS_newlstrP9lua_StatePKcm
    _Z9luaH_nextP9lua_StateP5TableP10lua_TValue _Z12luaD_precallP9lua_StateP10lua_TValuei)
  target_link_libraries(capstan_lua INTERFACE -Wl,--wrap=${name},-u,__wrap_${name})
endforeach()
find_path(MSGPACK_INCLUDE msgpack/unpack.hpp REQUIRED)  # header-only
pkg_check_modules(YAML REQUIRED IMPORTED_TARGET yaml-cpp)
find_package(absl REQUIRED)
find_package(spdlog REQUIRED)
find_package(OpenSSL 3.0 REQUIRED)
find_file(DYGRAPHS_JS dygraph.min.js PATH_SUFFIXES share/javascript/dygraphs REQUIRED
  DOC "The dashboard's chart library (Debian: libjs-dygraphs)")
find_path(BEAST_INCLUDE boost/beast/http/basic_parser.hpp REQUIRED)  # header-only
find_library(BOOST_CONTEXT NAMES libboost_context.a boost_context REQUIRED)
if(NOT CAPSTAN_SANITIZE)  # a sanitizer provides its own allocator
  pkg_check_modules(JEMALLOC REQUIRED IMPORTED_TARGET jemalloc)
  set(CAPSTAN_ALLOCATOR PkgConfig::JEMALLOC)
endif()

# Each layer is one library, linked to the layers that it may use (docs/architecture.md).
# tests/tidy checks the #include lines against the same rules.
function(capstan_library name)
  add_library(${name} STATIC)
  target_link_libraries(${name} PUBLIC capstan_warnings ${ARGN})
endfunction()

capstan_library(capstan_core Threads::Threads PRIVATE capstan_lmdb spdlog::spdlog
  ${BOOST_CONTEXT})
if(CMAKE_SYSTEM_PROCESSOR STREQUAL x86_64)
  capstan_unit(capstan_core avx2 FILES core/util/hash_avx2.cc OPTIONS -mavx2)
endif()
capstan_unit(capstan_core all FILES core/*.cc)

capstan_library(capstan_crdt capstan_core)
capstan_unit(capstan_crdt all FILES crdt/*.cc)

capstan_library(capstan_datatypes capstan_crdt PRIVATE PkgConfig::MPFR)
capstan_unit(capstan_datatypes stream FILES datatypes/stream/*.cc)
capstan_unit(capstan_datatypes all FILES datatypes/*.cc)

capstan_library(capstan_engine capstan_datatypes PRIVATE PkgConfig::SODIUM)
capstan_unit(capstan_engine all FILES engine/*.cc)

capstan_library(capstan_cp capstan_engine)
capstan_unit(capstan_cp all FILES cp/*.cc)

capstan_library(capstan_ap capstan_engine absl::btree)
capstan_unit(capstan_ap key FILES ap/key/*.cc ap/wire/key_codec.cc ap/replica/key_edit*.cc
  ap/replica/key_ledger.cc ap/replica/key_merger.cc ap/replica/key_store.cc ap/engine/key_data.cc
  OPTIONS $<$<CONFIG:Release>:-O3>)
capstan_unit(capstan_ap legacy FILES ap/legacy/*.cc)
capstan_unit(capstan_ap all FILES ap/*.cc)
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND CMAKE_UNITY_BUILD AND NOT CAPSTAN_SANITIZE)
  # GCC's default inlining budget for a unit runs out before it covers the write path.
  target_compile_options(capstan_ap PRIVATE --param=inline-unit-growth=200)
  target_compile_options(capstan_cp PRIVATE --param=inline-unit-growth=200)
  target_compile_options(capstan_datatypes PRIVATE --param=inline-unit-growth=200)
endif()

foreach(layer core crdt datatypes engine cp ap)
  target_compile_options(capstan_${layer} PRIVATE ${CAPSTAN_SIMULATED_OPTIONS})
endforeach()
# The engines neither throw nor catch. Without unwinding code they compile faster.
target_compile_options(capstan_cp PRIVATE -fno-exceptions)
target_compile_options(capstan_ap PRIVATE -fno-exceptions)

capstan_library(capstan_web)
target_sources(capstan_web PRIVATE web/files.cc)
file(GLOB pages CONFIGURE_DEPENDS web/*.html web/*.css web/*.js web/*.svg)
set_source_files_properties(web/files.cc PROPERTIES OBJECT_DEPENDS "${pages};${DYGRAPHS_JS}")
target_compile_definitions(capstan_web PRIVATE CAPSTAN_WEB="${CMAKE_SOURCE_DIR}/web/"
  CAPSTAN_DYGRAPHS="${DYGRAPHS_JS}")
# The assembler embeds the pages, so a compiler cache would not notice that one has changed.
set_target_properties(capstan_web PROPERTIES CXX_COMPILER_LAUNCHER "" UNITY_BUILD OFF)

capstan_library(capstan_net capstan_cp capstan_ap PRIVATE capstan_web capstan_schema
  PkgConfig::UV PkgConfig::NGHTTP2 OpenSSL::SSL PkgConfig::ZLIB ${WSLAY} PkgConfig::MPFR capstan_lua)
target_include_directories(capstan_net SYSTEM PRIVATE ${BEAST_INCLUDE})
capstan_unit(capstan_net http_reader FILES net/http/http_reader.cc)
capstan_unit(capstan_net peer FILES net/io/*.cc net/peer/*.cc net/client/grpc_*.cc)
capstan_unit(capstan_net http_client COLD FILES net/client/*.cc)
capstan_unit(capstan_net http FILES net/http/*.cc)
capstan_unit(capstan_net pubsub FILES net/pubsub/*.cc)
capstan_unit(capstan_net script FILES net/script/*.cc)
capstan_unit(capstan_net server FILES net/*.cc LOCAL reasons:Row reasons:kRows service_claim:hex)

capstan_library(capstan_node capstan_net PRIVATE PkgConfig::SODIUM PkgConfig::SYSTEMD)
target_link_libraries(capstan_node PRIVATE PkgConfig::CRYPT)
target_link_libraries(capstan_node PRIVATE capstan_schema)
target_link_libraries(capstan_node PRIVATE PkgConfig::YAML)
capstan_unit(capstan_node setup COLD FILES node/config/*.cc node/admin/api_client.cc
  node/admin/diagnosis.cc
  node/admin/heal_*.cc node/admin/overview.cc node/server/join.cc node/server/restore.cc)
capstan_unit(capstan_node startup COLD FILES node/startup/*.cc)
capstan_unit(capstan_node history COLD FILES node/server/request_history.cc)
capstan_unit(capstan_node migration FILES node/server/bolt_*.cc node/server/etcd_*.cc)
capstan_unit(capstan_node server FILES node/*.cc LOCAL kFewRows)

capstan_library(capstan_cli capstan_node PRIVATE PkgConfig::HIREDIS)
capstan_unit(capstan_cli copy FILES cli/copy_*.cc cli/commands_copy.cc)
capstan_unit(capstan_cli all COLD FILES cli/*.cc)

capstan_library(capstan_fake_disk capstan_core)  # the engines' tests need no other part of sim/
capstan_unit(capstan_fake_disk all FILES sim/fake_disk.cc)
capstan_library(capstan_sim capstan_node capstan_fake_disk)
capstan_unit(capstan_sim all FILES sim/*.cc EXCEPT sim/fake_disk.cc)

capstan_library(capstan_lab capstan_cli capstan_sim capstan_web PRIVATE PkgConfig::EDIT
  PkgConfig::SIMDJSON PkgConfig::PUGIXML PkgConfig::HIREDIS capstan_lua)
# The runtime of workload scripts becomes a string literal.
file(READ lab/run/script_runtime.lua script_runtime)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS lab/run/script_runtime.lua)
file(CONFIGURE OUTPUT lua/script_runtime.inc CONTENT [[R"lua(@script_runtime@)lua"]] @ONLY)
target_include_directories(capstan_lab PRIVATE ${PROJECT_BINARY_DIR}/lua)
capstan_unit(capstan_lab load_and_checkers FILES lab/check/*.cc lab/bench/bench_load.cc
  lab/bench/bench_client*.cc lab/bench/bench_requests.cc)
capstan_unit(capstan_lab bench_apps FILES lab/bench/bench_app*.cc)
capstan_unit(capstan_lab clients FILES lab/run/app_client.cc lab/run/client_transport.cc
  lab/run/history_recorder.cc lab/run/virtual_*.cc lab/run/workload.cc
  lab/run/workload_synthetic.cc lab/run/typed_commands.cc lab/run/sent_requests.cc)
capstan_unit(capstan_lab program_report COLD FILES lab/program/*_report.cc
  lab/program/program_*.cc lab/program/test_verdicts.cc lab/program/trial_judge.cc)
capstan_unit(capstan_lab program COLD FILES lab/program/*.cc lab/commands/compare_program.cc
  lab/commands/compare_archive.cc lab/run/child_process_group.cc)
capstan_unit(capstan_lab search COLD FILES lab/search/*.cc lab/run/key_prefixes.cc)
capstan_unit(capstan_lab workload_file COLD FILES lab/run/workload_file.cc)
capstan_unit(capstan_lab applications COLD FILES lab/run/workload_*.cc lab/run/replica_*.cc
  lab/run/script_*.cc lab/run/lua_*.cc lab/run/deploy*.cc lab/run/experiment_*.cc
  lab/run/faulty_store.cc)
capstan_unit(capstan_lab workloads COLD FILES lab/workload_*.cc lab/report/sweep.cc
  lab/compare_*.cc)
capstan_unit(capstan_lab commands COLD FILES lab/*.cc LOCAL Json)

include(cmake/Schemas.cmake)

capstan_library(capstan_app capstan_lab)
capstan_unit(capstan_app all COLD FILES app/*.cc)
set(CAPSTAN_LAYERS capstan_core capstan_crdt capstan_datatypes capstan_engine capstan_cp capstan_ap
  capstan_net capstan_schema capstan_node capstan_fake_disk capstan_sim capstan_lab capstan_cli)
capstan_executable(capstan ${CAPSTAN_LAYERS} capstan_app)
target_link_libraries(capstan PRIVATE ${CAPSTAN_ALLOCATOR})

include(cmake/Profile.cmake)
include(cmake/Packaging.cmake)

if(CAPSTAN_TESTS)
  enable_testing()
  add_subdirectory(tests)
endif()
if(CAPSTAN_BENCH)
  add_subdirectory(bench)
endif()
