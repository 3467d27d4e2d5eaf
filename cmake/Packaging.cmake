# Rules for `cmake --install` and `cpack -G DEB`, which need only the target `capstan`, and the
# programs of the relocatable archive.
include(GNUInstallDirs)

# Writes the lists from which tools/package_notices.sh finds the third-party code in a program:
#   PROGRAM.objects   the objects of the target capstan, whose headers the build tool has recorded
#   PROGRAM.linked    the files that the linker read
#   PROGRAM.embedded  the files that the assembler read
function(capstan_record_inputs program)
  set(path ${PROJECT_BINARY_DIR}/${program})
  set(objects ${CAPSTAN_LAYERS} capstan_app capstan_web)
  list(TRANSFORM objects REPLACE ".+" "$<TARGET_OBJECTS:\\0>")
  file(GENERATE OUTPUT ${path}.objects CONTENT "$<JOIN:${objects},\n>\n")
  get_source_file_property(embedded web/files.cc OBJECT_DEPENDS)
  file(GENERATE OUTPUT ${path}.embedded CONTENT "$<JOIN:${embedded},\n>\n")
  target_link_options(${program} PRIVATE LINKER:--dependency-file=${program}.linked)
endfunction()
set(CMAKE_LINK_DEPENDS_USE_LINKER OFF)  # from 3.27 on, CMake would name another dependency file
capstan_record_inputs(capstan)

# Adds PROGRAM_portable for tools/package_archive.py. It has the objects of PROGRAM, and loads the
# shared libraries from the archive. Linking them statically would also redirect their calls to the
# --wrap functions that are meant for LMDB and Lua.
function(capstan_portable program)
  set(name ${program}_portable)
  get_target_property(objects ${program} SOURCES)
  get_target_property(libraries ${program} LINK_LIBRARIES)
  add_executable(${name} EXCLUDE_FROM_ALL ${objects})
  # libcrypt calls arc4random_buf, which glibc has only from 2.36 on. The static library can take it
  # from libbsd, which libedit loads anyway.
  target_link_libraries(${name} PRIVATE -l:libcrypt.a -lbsd ${libraries})
  # DT_RPATH, unlike DT_RUNPATH, also applies to the dependencies of the libraries.
  target_link_options(${name} PRIVATE LINKER:--as-needed,--disable-new-dtags)
  set_target_properties(${name} PROPERTIES BUILD_WITH_INSTALL_RPATH ON
    INSTALL_RPATH $ORIGIN/../lib/capstan)
  capstan_record_inputs(${name})
endfunction()
capstan_portable(capstan)
capstan_portable(capstan_packaged)

install(TARGETS capstan)
install(FILES LICENSE DESTINATION "${CMAKE_INSTALL_DOCDIR}")
install(PROGRAMS deploy/rolling-upgrade DESTINATION "${CMAKE_INSTALL_DATADIR}/capstan")
install(DIRECTORY examples DESTINATION "${CMAKE_INSTALL_DATADIR}/capstan"
  REGEX "/(out|node_modules|package-lock\\.json|__pycache__|\\.pytest_cache)$" EXCLUDE)

# capstan_install_output(DIRECTORY NAME [OPTIONAL] COMMAND word...)
#
# Installs the output of a command as DIRECTORY/NAME. The command runs at install time, so the build
# itself never has to execute the program. If an OPTIONAL command fails, CMake only warns.
function(capstan_install_output directory name)
  cmake_parse_arguments(PARSE_ARGV 2 output "OPTIONAL" "" "COMMAND")
  list(JOIN output_COMMAND "\" \"" command)
  set(severity FATAL_ERROR)
  if(output_OPTIONAL)
    set(severity WARNING)
  endif()
  if(NOT IS_ABSOLUTE "${directory}")
    set(directory "\${CMAKE_INSTALL_PREFIX}/${directory}")
  endif()
  string(CONFIGURE [[
    string(RANDOM LENGTH 12 suffix)
    set(output "@PROJECT_BINARY_DIR@/install-${suffix}.tmp")
    execute_process(COMMAND "@command@" OUTPUT_FILE "${output}" RESULT_VARIABLE result)
    if(result EQUAL 0)
      file(INSTALL DESTINATION "@directory@" TYPE FILE RENAME "@name@" FILES "${output}")
    endif()
    file(REMOVE "${output}")
    if(NOT result EQUAL 0)
      message(@severity@ "@name@ is not installed, because its command failed: ${result}")
    endif()
  ]] code @ONLY)
  install(CODE "${code}")
endfunction()

set(capstan $<TARGET_FILE:capstan>)
capstan_install_output("${CMAKE_INSTALL_MANDIR}/man1" capstan.1 COMMAND ${capstan} help man)
capstan_install_output("${CMAKE_INSTALL_DATADIR}/bash-completion/completions" capstan
  COMMAND ${capstan} completion bash)
capstan_install_output("${CMAKE_INSTALL_DATADIR}/zsh/site-functions" _capstan
  COMMAND ${capstan} completion zsh)
capstan_install_output("${CMAKE_INSTALL_DATADIR}/fish/vendor_completions.d" capstan.fish
  COMMAND ${capstan} completion fish)
# A build with libraries from outside Debian can still be installed, but it cannot be packaged.
capstan_install_output("${CMAKE_INSTALL_DOCDIR}" THIRD-PARTY-NOTICES OPTIONAL
  COMMAND sh ${PROJECT_SOURCE_DIR}/tools/package_notices.sh ${capstan})

set(CPACK_GENERATOR DEB)
set(CPACK_VERBATIM_VARIABLES ON)
set(CPACK_STRIP_FILES ON)
set(CPACK_PACKAGE_CONTACT "Local build <root@localhost>" CACHE STRING "Maintainer of the .deb")
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "replicated key-value store with CP and AP modes")
set(CPACK_PACKAGE_DESCRIPTION
"Capstan replicates keys with Raft (CP mode) or with gossip and CRDTs (AP mode).
This package contains the server, the command-line client, tools that compare
the two modes under network partitions, and a systemd unit.")
set(CPACK_PRE_BUILD_SCRIPTS "${PROJECT_SOURCE_DIR}/deploy/debian/stage.cmake")
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SECTION database)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
# postinst runs adduser, and the unit reloads with /bin/kill from procps.
set(CPACK_DEBIAN_PACKAGE_DEPENDS "adduser, procps")
# `capstan compare --net=netns` runs ip and iptables. rolling-upgrade is a Python script.
set(CPACK_DEBIAN_PACKAGE_SUGGESTS "iproute2, iptables, python3")
set(CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA conffiles postinst prerm postrm)
list(TRANSFORM CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA PREPEND "${PROJECT_SOURCE_DIR}/deploy/debian/")
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)
include(CPack)
