# The test programs. Suites.cmake registers them with CTest.

add_compile_definitions(DOCTEST_CONFIG_SUPER_FAST_ASSERTS)  # assertions that compile faster

# ---- Shared code

capstan_library(capstan_test_disk capstan_fake_disk)
capstan_unit(capstan_test_disk all FILES support/fault_f*.cc support/temp_dir.cc)

capstan_library(capstan_test_fakes capstan_net)
capstan_unit(capstan_test_fakes all COLD FILES support/fake_*.cc)

capstan_library(capstan_checkout)
capstan_unit(capstan_checkout all FILES support/checkout/*.cc)
target_compile_definitions(capstan_checkout PRIVATE CAPSTAN_SOURCE_DIR="${CMAKE_SOURCE_DIR}")

capstan_library(capstan_test_support capstan_test_disk capstan_checkout PRIVATE OpenSSL::Crypto)
capstan_unit(capstan_test_support all COLD FILES support/doctest_main.cc support/*.cc
  EXCEPT support/fake_*.cc support/fault_f*.cc support/temp_dir.cc support/checkout/*.cc)

capstan_library(capstan_key_oracle capstan_crdt)
capstan_unit(capstan_key_oracle all FILES crdt/key/oracle.cc)
target_compile_options(capstan_key_oracle PRIVATE ${CAPSTAN_SIMULATED_OPTIONS})
capstan_library(capstan_command_forms capstan_net capstan_checkout)
capstan_unit(capstan_command_forms all FILES laws/commands.cc)
target_compile_options(capstan_command_forms PRIVATE -O1)

capstan_library(capstan_simulator capstan_test_disk capstan_lab capstan_key_oracle
  capstan_command_forms)
capstan_unit(capstan_simulator all FILES sim/*.cc EXCEPT sim/*_test.cc sim/main.cc LOCAL kLookAfter)
target_compile_options(capstan_simulator PRIVATE -O1 -fno-exceptions)

capstan_library(capstan_ap_harness capstan_test_disk capstan_ap)
capstan_unit(capstan_ap_harness all FILES ap/*.cc EXCEPT ap/*_test.cc ap/replica/main.cc)
target_compile_options(capstan_ap_harness PRIVATE -O1 -fno-exceptions)

capstan_library(capstan_key_model capstan_key_oracle)
capstan_unit(capstan_key_model all FILES crdt/key/*.cc
  EXCEPT crdt/key/*_test.cc crdt/key/oracle.cc)
target_compile_options(capstan_key_model PRIVATE ${CAPSTAN_SIMULATED_OPTIONS})

capstan_library(capstan_model capstan_core)
capstan_unit(capstan_model all FILES model/*.cc EXCEPT model/*_test.cc model/main.cc)

# ---- Programs

# capstan_test_program(NAME LINK library... <arguments of capstan_unit>)
function(capstan_test_program name)
  cmake_parse_arguments(PARSE_ARGV 1 program "" "" "LINK;FILES")
  add_library(${name}_code OBJECT EXCLUDE_FROM_ALL)
  target_link_libraries(${name}_code PRIVATE ${program_LINK})
  capstan_unit(${name}_code all COLD FILES ${program_FILES})
  capstan_executable(${name} ${program_LINK} ${name}_code)
endfunction()

set(core capstan_core capstan_test_disk)
set(engine capstan_core capstan_crdt capstan_datatypes capstan_engine capstan_test_disk)
set(all ${CAPSTAN_LAYERS} capstan_test_disk)
set(doctest capstan_test_support)
capstan_test_program(core_tests LINK ${core} ${doctest} FILES core/*.cc)
capstan_test_program(crdt_tests LINK ${core} capstan_crdt capstan_key_model ${doctest}
  FILES crdt/*_test.cc LOCAL kReplicas Universe walk)
capstan_test_program(datatypes_tests LINK ${engine} ${doctest} FILES datatypes/*.cc)
capstan_test_program(engine_tests LINK ${engine} ${doctest} FILES engine/*.cc)
capstan_test_program(cp_tests LINK ${all} ${doctest} FILES cp/*.cc)
capstan_test_program(ap_tests LINK ${engine} capstan_ap capstan_ap_harness ${doctest}
  FILES ap/*_test.cc)
capstan_test_program(net_tests LINK ${engine} capstan_net capstan_test_fakes ${doctest}
  FILES net/peer/*.cc EXCEPT net/peer/codec_ap_test.cc)
capstan_unit(net_tests_code clients COLD FILES net/*.cc
  LOCAL http_server_test:kWatch http_server_test:kLock long_range_test:kRange
        service_call_test:lock_of)
target_include_directories(net_tests_code SYSTEM PRIVATE ${LUA_INCLUDE_DIRS})
capstan_test_program(node_tests LINK ${all} capstan_test_fakes ${doctest} FILES node/*.cc)
capstan_test_program(cli_tests LINK ${all} capstan_ap_harness ${doctest} FILES cli/*.cc)
capstan_test_program(app_tests LINK ${all} ${doctest} FILES app/*.cc
  LOCAL python_test:walk_with_etcd3)
capstan_test_program(lab_tests LINK ${all} ${doctest} FILES lab/*.cc)
capstan_test_program(sim_tests LINK ${all} capstan_simulator ${doctest} FILES sim/*_test.cc)
capstan_test_program(laws_tests LINK ${all} capstan_simulator capstan_ap_harness capstan_test_fakes
  ${doctest} FILES laws/*.cc EXCEPT laws/commands.cc)
capstan_test_program(clients_tests LINK ${all} capstan_test_fakes ${doctest} FILES clients/*.cc)
capstan_test_program(model_tests LINK ${core} capstan_model ${doctest} FILES model/*_test.cc)
capstan_test_program(tidy_tests LINK ${core} ${doctest} FILES tidy/*.cc)

capstan_test_program(sim LINK ${all} capstan_simulator FILES sim/main.cc)
capstan_test_program(mode_switch_model LINK ${core} capstan_model FILES model/main.cc)
capstan_test_program(ap_schedules LINK ${engine} capstan_ap capstan_ap_harness FILES ap/replica/main.cc)
foreach(name sim sim_tests laws_tests ap_schedules ap_tests cp_tests)
  target_link_libraries(${name} PRIVATE ${CAPSTAN_ALLOCATOR})
endforeach()

# The soak test preloads lossy_disk into its nodes to simulate power loss.
capstan_test_program(soak LINK ${CAPSTAN_LAYERS} FILES soak/*.cc EXCEPT soak/lossy_disk.cc)
add_library(lossy_disk MODULE soak/lossy_disk.cc)
target_link_libraries(lossy_disk PRIVATE capstan_warnings ${CMAKE_DL_LIBS})
add_dependencies(soak capstan lossy_disk)

# The target `mutants` compiles the layers up to node/machine again with the mutant switches. Those
# objects are linked before the regular libraries and replace them.
if(NOT CAPSTAN_SANITIZE)
  capstan_library(capstan_planted absl::btree
    PRIVATE capstan_lmdb PkgConfig::MPFR PkgConfig::SODIUM spdlog::spdlog)
  capstan_unit(capstan_planted data FILES ../crdt/*.cc ../datatypes/*.cc)
  capstan_unit(capstan_planted storage FILES ../core/*.cc ../engine/*.cc)
  capstan_unit(capstan_planted cp FILES ../cp/*.cc)
  capstan_unit(capstan_planted ap FILES ../ap/*.cc)
  target_compile_definitions(capstan_planted PUBLIC CAPSTAN_MUTANTS)
  target_compile_options(capstan_planted PRIVATE -O1)
  capstan_library(capstan_planted_node capstan_planted)
  capstan_unit(capstan_planted_node machine FILES ../node/lifecycle/*.cc ../node/machine/*.cc
    ../node/server/backup_loader.cc ../node/startup/store_plan.cc LOCAL kFewRows)
  capstan_unit(capstan_planted_node pubsub FILES ../net/pubsub/*.cc)
  capstan_unit(capstan_planted_node channel FILES ../net/peer/channel.cc
    ../net/peer/congestion_window.cc)
  target_compile_options(capstan_planted_node PRIVATE -O1)
  capstan_test_program(planted_tests
    LINK capstan_planted capstan_planted_node capstan_ap_harness capstan_key_model capstan_simulator
      capstan_test_fakes ${doctest}
    FILES planted/cluster_test.cc planted/slow_link_test.cc)
  capstan_unit(planted_tests_code directed COLD FILES planted/directed_test.cc)
  capstan_unit(planted_tests_code engines COLD FILES planted/*.cc)
  # planted/directed_test.cc runs cases of the other programs with a mutant.
  foreach(name core cp ap node sim)
    target_sources(planted_tests PRIVATE $<TARGET_OBJECTS:${name}_tests_code>)
  endforeach()
  # The regular node/machine shares an object file with code that the simulator needs. The linker
  # keeps the first definition of each function.
  target_link_options(planted_tests PRIVATE LINKER:--allow-multiple-definition)
  target_link_libraries(planted_tests PRIVATE ${CAPSTAN_ALLOCATOR})
  set_target_properties(capstan_planted capstan_planted_node planted_tests
    PROPERTIES EXCLUDE_FROM_ALL ON)
endif()

if(CAPSTAN_FUZZ)
  add_subdirectory(fuzz)
endif()

include(Suites.cmake)
