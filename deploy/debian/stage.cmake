# CPack runs this script on the installed tree to add the files that only the .deb contains.
if(NOT CPACK_GENERATOR STREQUAL "DEB")
  return()
endif()

set(root "${CPACK_TEMPORARY_DIRECTORY}")
set(share "${root}/usr/share")
set(doc "${share}/doc/capstan")

function(capstan_stage source destination)
  configure_file("${CMAKE_CURRENT_LIST_DIR}/${source}" "${destination}" ${ARGN}
    NO_SOURCE_PERMISSIONS)
endfunction()

# `./run package` names the optimised program of cmake/Profile.cmake.
if(DEFINED CAPSTAN_PROGRAM)
  execute_process(COMMAND strip -o "${root}/usr/bin/capstan" "${CAPSTAN_PROGRAM}"
    COMMAND_ERROR_IS_FATAL ANY)
endif()

string(TIMESTAMP build_date "%a, %d %b %Y %H:%M:%S +0000" UTC)
capstan_stage(../capstan.service "${root}/usr/lib/systemd/system/capstan.service" COPYONLY)
# The name differs from capstan.toml, which every command of every user reads by default.
capstan_stage(../server.toml "${root}/etc/capstan/server.toml" COPYONLY)
capstan_stage(../../CHANGELOG.md "${doc}/NEWS" COPYONLY)
capstan_stage(copyright "${doc}/copyright" COPYONLY)
# The notices go into `copyright`, the only document that slim container images keep.
if(NOT EXISTS "${doc}/THIRD-PARTY-NOTICES")
  message(FATAL_ERROR "the package needs the notices that tools/package_notices.sh could not find")
endif()
file(READ "${doc}/THIRD-PARTY-NOTICES" notices)
file(APPEND "${doc}/copyright" "\n${notices}")
file(REMOVE "${doc}/THIRD-PARTY-NOTICES" "${doc}/LICENSE")
capstan_stage(changelog.in "${doc}/changelog" @ONLY)

# Debian's zsh searches site-functions only under /usr/local.
file(RENAME "${share}/zsh/site-functions" "${share}/zsh/vendor-completions")

execute_process(COMMAND gzip -9n "${share}/man/man1/capstan.1" "${doc}/changelog" "${doc}/NEWS"
  COMMAND_ERROR_IS_FATAL ANY)
# Directory modes must not depend on the umask of the build.
execute_process(COMMAND chmod -R u=rwX,go=rX,g-s "${root}" COMMAND_ERROR_IS_FATAL ANY)
