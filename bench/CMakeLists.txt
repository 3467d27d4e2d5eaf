# Micro benchmarks, one file a subject: bench/micro_*.cc. They print figures and assert nothing; load
# on whole clusters is `capstan bench`. To build and run them all, from the root:
#
#     cmake -S . -B build -G Ninja -DCAPSTAN_BENCH=ON && ninja -C build micro && build/bench/micro
find_package(benchmark REQUIRED)
file(GLOB micro CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/micro*.cc)
add_executable(micro ${micro} ${CMAKE_SOURCE_DIR}/tests/support/temp_dir.cc)
target_sources(micro PRIVATE ${CMAKE_SOURCE_DIR}/tests/support/fake_handler.cc)
target_link_libraries(micro PRIVATE capstan_cp capstan_ap capstan_net benchmark::benchmark_main)
