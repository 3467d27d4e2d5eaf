# Language level, optimisation, warnings, sanitizers and the compiler cache.

set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)
if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE Release)
endif()

# Replicas must compute the same bytes on every CPU. By default, compilers for Arm fuse a
# multiplication with an addition and make char unsigned.
add_compile_options(-ffp-contract=off -fsigned-char)

# A request calls memcpy and the allocator hundreds of times. This saves a jump in each call.
add_compile_options(-fno-plt)

# CAPSTAN_ASSERT ignores NDEBUG, so assertions are active in every build type.
set(CMAKE_CXX_FLAGS_RELEASE "-O2")
set(CMAKE_CXX_FLAGS_RELWITHDEBINFO "-O2 -g1")
if(CMAKE_CXX_COMPILER_ID MATCHES Clang)
  # Under ASan, -O1 doubles the compile time. Only the code that the simulator runs uses it.
  set(CMAKE_CXX_FLAGS_DEBUG "-O0 -g1 -fno-omit-frame-pointer")
  set(CAPSTAN_SIMULATED_OPTIONS $<$<CONFIG:Debug>:-O1>)
  set(CAPSTAN_COLD_OPTIONS $<$<NOT:$<CONFIG:Debug>>:-O1>)
  add_compile_options(-Wno-deprecated-declarations)  # libstdc++ 12 uses what it deprecates
else()
  set(CMAKE_CXX_FLAGS_DEBUG "-Og -g1 -fno-omit-frame-pointer")
  set(CAPSTAN_COLD_OPTIONS -Og)
  # GCC collects its own garbage from 128 MB on, which is wasted time for a large unit.
  add_compile_options(--param=ggc-min-heapsize=1000000)
  if(CMAKE_UNITY_BUILD)
    add_compile_options(-Wno-subobject-linkage)  # GCC treats an included .cc file as a header
  endif()
  if(CAPSTAN_SANITIZE)
    # With a sanitizer, GCC 12 reports false positives in <regex> and <string>.
    add_compile_options(-Wno-maybe-uninitialized -Wno-array-bounds -Wno-stringop-overflow)
  endif()
endif()

if(CAPSTAN_SANITIZE STREQUAL "address")
  # ASan covers the object-size check, which takes a quarter of the compile time.
  add_compile_options(-fsanitize=address,undefined -fno-sanitize=object-size
    -fno-sanitize-recover=all)
  add_link_options(-fsanitize=address,undefined)
elseif(CAPSTAN_SANITIZE STREQUAL "thread")
  add_compile_options(-fsanitize=thread)
  add_link_options(-fsanitize=thread)
elseif(CAPSTAN_SANITIZE)
  message(FATAL_ERROR "CAPSTAN_SANITIZE is \"${CAPSTAN_SANITIZE}\"; use address or thread")
endif()

add_library(capstan_warnings INTERFACE)
target_compile_options(capstan_warnings INTERFACE -Wall -Wextra -Wpedantic -Wconversion
  $<$<BOOL:${CAPSTAN_WERROR}>:-Werror>)
target_include_directories(capstan_warnings INTERFACE ${CMAKE_SOURCE_DIR})

find_program(CCACHE ccache)
if(CCACHE AND NOT CMAKE_CXX_COMPILER_LAUNCHER)
  set(CMAKE_CXX_COMPILER_LAUNCHER ${CMAKE_COMMAND} -E env
    CCACHE_SLOPPINESS=pch_defines,time_macros,include_file_mtime,include_file_ctime
    CCACHE_BASEDIR=${CMAKE_SOURCE_DIR} CCACHE_NOHASHDIR=1 CCACHE_DEPEND=1 ${CCACHE})
endif()
