# One executable a room: tests/ROOM/*_test.cc becomes ROOM_tests. Each prints doctest's summary;
# ./run test adds them up.
if(CMAKE_UNITY_BUILD AND CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  add_compile_options(-Wno-subobject-linkage)  # it takes a file within another for a header
endif()

# Support is one library, compiled once; fake_*.cc are for the rooms above net/ alone.
file(GLOB support CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/support/*.cc)
set(fakes ${support})
list(FILTER fakes INCLUDE REGEX "/fake_")
list(FILTER support EXCLUDE REGEX "/(fake_.*|doctest_main)\\.cc$")
add_library(capstan_test_support STATIC ${support})
set_target_properties(capstan_test_support PROPERTIES UNITY_BUILD OFF)  # some of it needs doctest
target_link_libraries(capstan_test_support PUBLIC capstan_core PRIVATE OpenSSL::Crypto)
add_library(capstan_test_fakes STATIC ${fakes})
target_link_libraries(capstan_test_fakes PUBLIC capstan_net)
add_library(capstan_test_main OBJECT support/doctest_main.cc)
target_link_libraries(capstan_test_main PUBLIC capstan_warnings)
set(precompile OFF)
if(TARGET capstan_precompiled)
  set(precompile ON)
  target_precompile_headers(capstan_test_support REUSE_FROM capstan_precompiled)
  target_precompile_headers(capstan_test_fakes REUSE_FROM capstan_precompiled)
  add_library(capstan_test_precompiled OBJECT ${CMAKE_SOURCE_DIR}/core/check.cc)
  target_link_libraries(capstan_test_precompiled PRIVATE capstan_warnings)
  target_precompile_headers(capstan_test_precompiled
    PRIVATE ${CAPSTAN_PRECOMPILED} <doctest/doctest.h>)
endif()

set_source_files_properties(  # as CAPSTAN_ALONE
  crdt/siblings_test.cc
  net/codec_cp_test.cc net/disk_thread_test.cc net/door_tls_test.cc net/frame_test.cc
  net/http_server_test.cc net/long_range_test.cc net/peer_refusal_test.cc net/peer_transport_test.cc
  net/service_call_test.cc
  sim/mutants.cc  # which the planted bugs link in place of the library's
  PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)

# The simulator is one library for its own program and for its tests.
file(GLOB simulator CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/sim/*.cc)
list(FILTER simulator EXCLUDE REGEX "(_test|/main)\\.cc$")
add_library(capstan_simulator STATIC ${simulator})
if(CMAKE_CXX_COMPILER_ID MATCHES Clang)
  target_compile_options(capstan_simulator PRIVATE -O1)
endif()
target_link_libraries(capstan_simulator PUBLIC capstan_test_support capstan_lab capstan_node)
if(precompile)
  target_precompile_headers(capstan_simulator REUSE_FROM capstan_precompiled)
endif()

add_custom_target(all_tests)

function(capstan_tests room)
  file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/${room}/*_test.cc)
  if(sources)
    file(GLOB helpers CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/${room}/*.cc)
    list(FILTER helpers EXCLUDE REGEX "/main\\.cc$")
    list(REMOVE_ITEM helpers ${simulator})
    add_executable(${room}_tests ${helpers})
    target_link_libraries(${room}_tests PRIVATE capstan_test_main capstan_test_support ${ARGN})
    # What is tested is optimised as shipped, and what tests it costs a third less to compile.
    target_compile_options(${room}_tests PRIVATE $<$<CONFIG:Release>:-O1>)
    if(precompile)
      target_precompile_headers(${room}_tests REUSE_FROM capstan_test_precompiled)
    endif()
    add_test(NAME ${room} COMMAND ${room}_tests)
    add_dependencies(all_tests ${room}_tests)
  endif()
endfunction()

capstan_tests(core capstan_core)
capstan_tests(crdt capstan_crdt)
capstan_tests(cp capstan_cp)
capstan_tests(ap capstan_ap)
capstan_tests(net capstan_test_fakes)
capstan_tests(node capstan_node)
capstan_tests(lab capstan_lab)
capstan_tests(sim capstan_simulator)
capstan_tests(clients capstan_test_fakes capstan_lab capstan_node)
capstan_tests(model)
capstan_tests(tidy)
target_compile_definitions(tidy_tests PRIVATE CAPSTAN_SOURCE_DIR="${CMAKE_SOURCE_DIR}")
set_source_files_properties(
  cp/scenario_test.cc node/command_line_test.cc node/npm_test.cc node/python_test.cc node/redis_documents_test.cc
  node/keyspace_clients_process_test.cc node/redis_events_test.cc node/redis_sets_test.cc node/redis_test.cc support/shell.cc PROPERTIES
  COMPILE_DEFINITIONS CAPSTAN_SOURCE_DIR="${CMAKE_SOURCE_DIR}")

if(CAPSTAN_FUZZ AND EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/fuzz/CMakeLists.txt)
  add_subdirectory(fuzz)
endif()

# Real nodes under everything at once. What is preloaded into them has its own name for each call of
# the C library, whose headers may say that these never fail.
file(GLOB soak CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/soak/*.cc)
list(FILTER soak EXCLUDE REGEX "/lossy_disk.cc$")
add_executable(soak ${soak})
target_link_libraries(soak PRIVATE capstan_lab)
add_library(lossy_disk MODULE soak/lossy_disk.cc)
target_include_directories(lossy_disk PRIVATE ${CMAKE_SOURCE_DIR})
target_compile_features(lossy_disk PRIVATE cxx_std_23)
target_link_libraries(lossy_disk PRIVATE capstan_warnings ${CMAKE_DL_LIBS})
add_dependencies(soak capstan lossy_disk)

add_executable(sim sim/main.cc)
target_link_libraries(sim PRIVATE capstan_simulator)
add_dependencies(all_tests sim)

add_executable(mode_switch_model model/main.cc model/fingerprint.cc model/mode_switch.cc model/scopes.cc)
target_link_libraries(mode_switch_model PRIVATE capstan_core)
add_dependencies(all_tests mode_switch_model)

add_executable(ap_schedules ap/main.cc ap/schedule.cc ap/schedule_accounts.cc)
target_link_libraries(ap_schedules PRIVATE capstan_test_support capstan_ap)
if(TARGET PkgConfig::JEMALLOC)
  target_link_libraries(ap_schedules PRIVATE PkgConfig::JEMALLOC)
endif()

add_executable(ap_groups groups/main.cc ap/engine_world.cc)
target_link_libraries(ap_groups PRIVATE capstan_test_support capstan_lab)
if(TARGET PkgConfig::JEMALLOC)
  target_link_libraries(ap_groups PRIVATE PkgConfig::JEMALLOC)
endif()

# The planted bugs are compiled in here and nowhere else: the floors that have some once more, linked in
# front of the libraries that hold them as shipped.
if(NOT CAPSTAN_SANITIZE)
  file(GLOB planted CONFIGURE_DEPENDS
    ${CMAKE_SOURCE_DIR}/core/*.cc ${CMAKE_SOURCE_DIR}/cp/*.cc ${CMAKE_SOURCE_DIR}/ap/*.cc)
  add_library(capstan_planted OBJECT ${planted} sim/mutants.cc)
  set_target_properties(capstan_planted PROPERTIES UNITY_BUILD ON)
  set_source_files_properties(${CAPSTAN_ALONE} PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
  target_compile_definitions(capstan_planted PUBLIC CAPSTAN_MUTANTS)
  target_compile_options(capstan_planted PRIVATE -O1)
  target_link_libraries(capstan_planted PRIVATE capstan_warnings PkgConfig::LMDB PkgConfig::SODIUM
    spdlog::spdlog absl::btree)
  if(precompile)
    target_precompile_headers(capstan_planted REUSE_FROM capstan_precompiled)
  endif()
  add_executable(sim_planted sim/main.cc)
  target_link_libraries(sim_planted PRIVATE capstan_planted capstan_simulator)
  capstan_tests(planted capstan_planted capstan_cp capstan_ap)
  target_sources(planted_tests PRIVATE
    ap/engine_world.cc ap/schedule.cc ap/schedule_accounts.cc)
endif()
