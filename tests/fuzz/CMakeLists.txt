# Fuzz targets: cmake -DCAPSTAN_FUZZ=ON -DCAPSTAN_SANITIZE=address -DCMAKE_CXX_COMPILER=clang++-19,
# then run one with a corpus directory or -runs=N. Each FILE_fuzz.cc is an executable. What they test
# is compiled for them once more, so that libFuzzer sees every branch of it; ASan and UBSan watch.
if(NOT CMAKE_CXX_COMPILER_ID MATCHES Clang OR NOT CAPSTAN_SANITIZE STREQUAL "address")
  message(FATAL_ERROR
    "CAPSTAN_FUZZ needs clang, which brings libFuzzer, and CAPSTAN_SANITIZE=address")
endif()

# The instrumented copies precede the ordinary libraries on the link line, and so replace them.
add_library(capstan_fuzzed STATIC)
foreach(layer core datatypes engine cp ap net)
  get_target_property(sources capstan_${layer} SOURCES)
  get_target_property(libraries capstan_${layer} LINK_LIBRARIES)
  target_sources(capstan_fuzzed PRIVATE ${sources})
  target_link_libraries(capstan_fuzzed PUBLIC ${libraries})
endforeach()
capstan_unit(capstan_fuzzed support
  FILES ../support/fake_handler.cc ../support/fault_fs.cc ../net/grpc/h2_script.cc)
target_compile_options(capstan_fuzzed PRIVATE -O1 -fsanitize=fuzzer-no-link)

add_custom_target(fuzzers)
set(names wal frame codec_cp codec_ap grpc http resp etcd_snapshot settings)
set(CAPSTAN_FUZZERS ${names} grpc_engines http_engines resp_engines PARENT_SCOPE)
foreach(name IN LISTS names)
  add_executable(${name}_fuzz ${name}_fuzz.cc)
  target_compile_options(${name}_fuzz PRIVATE -O1 -fsanitize=fuzzer)
  target_link_options(${name}_fuzz PRIVATE -fsanitize=fuzzer)
  target_link_libraries(${name}_fuzz PRIVATE $<TARGET_OBJECTS:capstan_fuzzed> capstan_fuzzed
    capstan_node capstan_fake_disk)
  add_dependencies(fuzzers ${name}_fuzz)
endforeach()
# These files must be all of their unit in capstan_node. Otherwise the linker takes both copies.
capstan_unit(etcd_snapshot_fuzz migration
  FILES ../../node/server/bolt_*.cc ../../node/server/etcd_*.cc)
target_link_libraries(etcd_snapshot_fuzz PRIVATE capstan_schema)
target_link_libraries(settings_fuzz PRIVATE capstan_lab)
