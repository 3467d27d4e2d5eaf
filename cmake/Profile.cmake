# The target capstan_packaged, which `./run package` puts into the package.
#
# With GCC, it is optimised with a profile. The request path is compiled once with counters, serves
# the loads of bench/train_profile.py, and is compiled again. A change to the server repeats all
# three steps. Other compilers and build types give the same program as the target capstan.

set(CAPSTAN_PROFILED_LAYERS capstan_core capstan_crdt capstan_datatypes capstan_engine capstan_cp
  capstan_ap capstan_net capstan_schema capstan_node)
set(profile ${PROJECT_BINARY_DIR}/profile)

# capstan_variant(NAME compiler-option...)
#
# Adds the program NAME, whose request path has further options. COLD units and the other layers
# are the objects of the target capstan.
function(capstan_variant name)
  add_executable(${name} EXCLUDE_FROM_ALL)
  foreach(layer IN LISTS CAPSTAN_LAYERS ITEMS capstan_app)
    if(ARGN AND layer IN_LIST CAPSTAN_PROFILED_LAYERS)
      get_target_property(sources ${layer} CAPSTAN_HOT_UNITS)
      get_target_property(standard ${layer} CXX_STANDARD)
      set(objects ${name}_${layer})
      add_library(${objects} OBJECT EXCLUDE_FROM_ALL ${sources})
      add_dependencies(${objects} capstan_generated)
      foreach(property INCLUDE_DIRECTORIES COMPILE_DEFINITIONS COMPILE_OPTIONS)
        set_property(TARGET ${objects} PROPERTY ${property} $<TARGET_PROPERTY:${layer},${property}>)
      endforeach()
      target_compile_options(${objects} PRIVATE ${ARGN})
      # ccache does not find the profile, so it would return the objects of an earlier one.
      set_target_properties(${objects} PROPERTIES CXX_COMPILER_LAUNCHER "" UNITY_BUILD OFF
        CXX_STANDARD ${standard})
    else()
      set(objects ${layer})
    endif()
    target_sources(${name} PRIVATE $<TARGET_OBJECTS:${objects}>)
  endforeach()
  target_link_libraries(${name} PRIVATE ${CAPSTAN_LAYERS} capstan_app ${CAPSTAN_ALLOCATOR})
endfunction()

if(NOT (CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND CMAKE_BUILD_TYPE STREQUAL "Release"
    AND CMAKE_UNITY_BUILD AND NOT CAPSTAN_SANITIZE AND NOT CMAKE_CROSSCOMPILING))
  capstan_variant(capstan_packaged)
  return()
endif()

# Both variants name the profile of a unit after its source file. The target capstan has already
# reported the warnings of these files.
set(common "SHELL:-dumpdir \"${profile}/\"" -w)

capstan_variant(capstan_counting ${common} -fprofile-generate -fprofile-update=prefer-atomic)
target_link_options(capstan_counting PRIVATE -fprofile-generate)

add_custom_command(OUTPUT ${profile}/trained.h
  COMMAND ${CMAKE_COMMAND} -E rm -rf ${profile}
  COMMAND python3 -B ${PROJECT_SOURCE_DIR}/bench/train_profile.py $<TARGET_FILE:capstan_counting>
    --generator $<TARGET_FILE:capstan>
  # The nodes create the directory, so this step fails if none has written a profile.
  COMMAND ${CMAKE_COMMAND} -E touch ${profile}/trained.h
  DEPENDS capstan_counting capstan bench/train_profile.py bench/command_rates.py
  COMMENT "Recording the profile of the server"
  VERBATIM)
add_custom_target(capstan_profile DEPENDS ${profile}/trained.h)

# Code that the loads did not reach is optimised as usual. The empty header makes each object
# depend on the profile.
capstan_variant(capstan_packaged ${common} -fprofile-use -fprofile-partial-training
  -fprofile-correction "SHELL:-include \"${profile}/trained.h\"")
foreach(layer IN LISTS CAPSTAN_PROFILED_LAYERS)
  add_dependencies(capstan_packaged_${layer} capstan_profile)
endforeach()
