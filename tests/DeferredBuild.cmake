# Lets the test programs compile while the suites that need only the server already run.
#
# tools/run_tests.py puts the build command into CAPSTAN_DEFERRED_BUILD. Without that variable, the
# step does nothing. If the build fails, CTest does not start the suites that wait for it.
add_test(NAME build COMMAND chrt --idle 0 sh -c [[eval "$CAPSTAN_DEFERRED_BUILD"]])
set_tests_properties(build PROPERTIES FIXTURES_SETUP test_programs COST 10000 TIMEOUT 7200)

# Makes a suite wait for the build if its command names any target other than the server.
function(capstan_await_test_programs name)
  string(REPLACE "$<TARGET_FILE:capstan>" "" command "${ARGN}")
  if(command MATCHES "<TARGET_FILE:")
    set_tests_properties(${name} PROPERTIES FIXTURES_REQUIRED test_programs)
  endif()
endfunction()
