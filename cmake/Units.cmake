# Translation units for the unity build.
#
# Most of the time for one source file goes into headers and templates that its neighbours use too.
# With CMAKE_UNITY_BUILD, related files are therefore compiled as one unit. The units are selected
# by file name and not by CMake's batch size, so a new file never regroups the others.

# capstan_unit(TARGET NAME [COLD] FILES glob... [EXCEPT glob...] [LOCAL [stem:]identifier...]
#              [OPTIONS compiler-option...])
#
# Adds a unit to TARGET. A glob also matches in subdirectories. A file belongs to the first unit of
# the target that matches it.
#   COLD   The code is on no request path. It gets less optimisation and compiles faster.
#   LOCAL  File-local names that several files of the unit define. A macro makes the name unique in
#          each file, or only in stem.cc. New code should choose a distinct name instead:
#          functions of one name become overloads, and a call may then select the wrong one.
function(capstan_unit target name)
  cmake_parse_arguments(PARSE_ARGV 2 unit "COLD" "" "FILES;EXCEPT;LOCAL;OPTIONS")
  capstan_expand_globs(sources ${unit_FILES})
  capstan_expand_globs(excepted ${unit_EXCEPT})
  get_property(assigned TARGET ${target} PROPERTY CAPSTAN_UNIT_SOURCES)
  list(REMOVE_ITEM sources ${excepted} ${assigned})
  if(NOT sources)
    message(FATAL_ERROR "unit ${name} of ${target} matches no source file")
  endif()
  set_property(TARGET ${target} APPEND PROPERTY CAPSTAN_UNIT_SOURCES ${sources})
  set_target_properties(${target} PROPERTIES UNITY_BUILD OFF)

  if(CMAKE_UNITY_BUILD)
    set(text "")
    foreach(source IN LISTS sources)
      get_filename_component(stem ${source} NAME_WE)
      list(TRANSFORM unit_LOCAL REPLACE "^${stem}:" "" OUTPUT_VARIABLE locals)
      list(FILTER locals EXCLUDE REGEX ":")
      list(TRANSFORM locals REPLACE ".+" "#define \\0 \\0_in_${stem}\n" OUTPUT_VARIABLE defines)
      list(TRANSFORM locals REPLACE ".+" "#undef \\0\n" OUTPUT_VARIABLE undefines)
      # A relative path lets ccache share results between checkouts.
      if(source MATCHES "\\.pb\\.cc$")
        file(RELATIVE_PATH path ${CMAKE_CURRENT_BINARY_DIR}/units ${source})
      else()
        file(RELATIVE_PATH path ${CMAKE_SOURCE_DIR} ${source})
      endif()
      string(APPEND text ${defines} "#include \"${path}\"\n" ${undefines})
    endforeach()
    set(unit ${CMAKE_CURRENT_BINARY_DIR}/units/${target}_${name}.cc)
    file(CONFIGURE OUTPUT ${unit} CONTENT "${text}" @ONLY)
    set_source_files_properties(${unit} PROPERTIES OBJECT_DEPENDS "${sources}")
    set(sources ${unit})
  endif()
  target_sources(${target} PRIVATE ${sources})
  if(unit_COLD)
    list(APPEND unit_OPTIONS ${CAPSTAN_COLD_OPTIONS})
  else()
    set_property(TARGET ${target} APPEND PROPERTY CAPSTAN_HOT_UNITS ${sources})
  endif()
  set_property(SOURCE ${sources} APPEND PROPERTY COMPILE_OPTIONS ${unit_OPTIONS})
endfunction()

# A name without a wildcard is kept even if the file does not exist: it may be generated.
function(capstan_expand_globs result)
  set(files "")
  foreach(pattern IN LISTS ARGN)
    cmake_path(ABSOLUTE_PATH pattern NORMALIZE)
    if(pattern MATCHES "\\*")
      file(GLOB_RECURSE pattern CONFIGURE_DEPENDS ${pattern})
    endif()
    list(APPEND files ${pattern})
  endforeach()
  list(REMOVE_DUPLICATES files)
  set(${result} ${files} PARENT_SCOPE)
endfunction()

# capstan_executable(NAME library...)
#
# Links the objects of the libraries in the given order. The linker keeps the first copy of each
# inline function and template, so fully optimised libraries must precede cold ones and tests.
function(capstan_executable name)
  add_executable(${name})
  foreach(library IN LISTS ARGN)
    target_sources(${name} PRIVATE $<TARGET_OBJECTS:${library}>)
  endforeach()
  target_link_libraries(${name} PRIVATE ${ARGN})
endfunction()
