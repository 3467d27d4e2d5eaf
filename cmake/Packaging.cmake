# Rules for `cmake --install` and `cpack -G DEB`. Both need only the target `capstan`.
include(GNUInstallDirs)

install(TARGETS capstan)
install(PROGRAMS deploy/rolling-upgrade DESTINATION "${CMAKE_INSTALL_DATADIR}/capstan")
install(DIRECTORY examples DESTINATION "${CMAKE_INSTALL_DATADIR}/capstan"
  REGEX "/(out|node_modules|package-lock\\.json|__pycache__|\\.pytest_cache)$" EXCLUDE)

# Installs the output of `capstan ARGN` as directory/name. The program runs at install time, so the
# build itself never has to execute it.
function(capstan_install_output directory name)
  if(NOT IS_ABSOLUTE "${directory}")
    set(directory "\${CMAKE_INSTALL_PREFIX}/${directory}")
  endif()
  string(CONFIGURE [[
    string(RANDOM LENGTH 12 suffix)
    set(output "@PROJECT_BINARY_DIR@/install-${suffix}.tmp")
    execute_process(COMMAND "$<TARGET_FILE:capstan>" @ARGN@ OUTPUT_FILE "${output}"
      COMMAND_ERROR_IS_FATAL ANY)
    file(INSTALL DESTINATION "@directory@" TYPE FILE RENAME "@name@" FILES "${output}")
    file(REMOVE "${output}")
  ]] code @ONLY)
  install(CODE "${code}")
endfunction()

capstan_install_output("${CMAKE_INSTALL_MANDIR}/man1" capstan.1 help man)
capstan_install_output("${CMAKE_INSTALL_DATADIR}/bash-completion/completions" capstan
  completion bash)
capstan_install_output("${CMAKE_INSTALL_DATADIR}/zsh/site-functions" _capstan completion zsh)
capstan_install_output("${CMAKE_INSTALL_DATADIR}/fish/vendor_completions.d" capstan.fish
  completion fish)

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
