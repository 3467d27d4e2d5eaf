# Every test suite, as a CTest test. CMakePresets.json selects them by label:
#
#   unit         runs inside one process
#   fast         a unit suite that takes a few seconds at most
#   simulation   the deterministic simulator
#   integration  starts nodes or other programs
#   quick        in `./run test`: the unit suites, the short simulations and `process_sample`
#   long, mutants, fuzz, deploy-tools   only in `./run test all`
#   fresh        only in `./run test fresh`
#   apps         only in `./run test apps` and `./run test apps-large`
#   machines     only in `./run test machines`
#   production   only in `./run test soak`
#
# A suite also has the name of its top directory as a label.

# Debian's python3-* packages are visible only to the system interpreter.
find_program(PYTHON python3 HINTS /usr/bin)
set(root ${CMAKE_SOURCE_DIR})
set(program $<TARGET_FILE:capstan>)
set(release_build ${root}/build)  # also holds the tools that tools/packages.sh downloads
set(logs ${CMAKE_BINARY_DIR}/test-logs)

# Suites run in two pools. A suite that only computes takes a `cpus` slot and runs at idle priority.
# A suite that depends on real time mostly waits. It takes `realtime` slots and gets a private
# loopback network. Without network namespaces, those suites run one at a time.
include(ProcessorCount)
ProcessorCount(cores)
if(cores LESS 2)
  set(cores 2)
endif()
math(EXPR realtime_slots "2 * ${cores}")
set(CTEST_RESOURCE_SPEC_FILE ${CMAKE_BINARY_DIR}/test-resources.json CACHE INTERNAL "")
file(CONFIGURE OUTPUT ${CTEST_RESOURCE_SPEC_FILE} CONTENT [[
{"version": {"major": 1, "minor": 0}, "local": [{
  "cpus": [{"id": "0", "slots": @cores@}],
  "realtime": [{"id": "0", "slots": @realtime_slots@}]}]}
]] @ONLY)
set(private_network sh ${root}/tools/private_network.sh)
execute_process(COMMAND ${private_network} true RESULT_VARIABLE no_namespaces ERROR_QUIET)

include(DeferredBuild.cmake)

# The integration suites of `./run test`. Every feature has one.
set(process_sample
  app/process app/members_process app/witness_process     # serving, restarts and membership
  operations/lifecycle/strangers                          # two clusters at one address
  app/tls_process app/ap_users_process                    # TLS and authentication
  app/watch_process pages/etcd pages/http-api             # the etcd and HTTP APIs
  pages/redis operations/redis/streams                    # the Redis protocol
  operations/redis/pubsub operations/redis/redis_differential operations/redis/sentinel
  operations/redis/job_sizes                              # scripts
  pages/consistency pages/levels pages/keyspaces          # conflicts, levels and mode switches
  pages/backup pages/lifecycle pages/operations           # maintenance
  pages/migration operations/releases/fixtures            # data of other systems and old releases
  pages/tutorial pages/experiments                        # the lab and the benchmark
  operations/lab/bench_app operations/lab/demo
  pages/readme pages/workloads                            # the first commands and workloads
  monitoring/prometheus deploy/install)

# capstan_suite(NAME LABELS label... [SECONDS n] [REALTIME slots] [EXIT_CODE] COMMAND argument...)
#
#   SECONDS    The usual duration. Long suites start first and get a longer timeout.
#   EXIT_CODE  The command prints no counts. Its exit code is one result.
function(capstan_suite name)
  cmake_parse_arguments(PARSE_ARGV 1 suite "EXIT_CODE" "SECONDS;REALTIME" "LABELS;COMMAND")
  if(NOT suite_REALTIME)
    set(launcher chrt --idle 0)
    set(resources cpus:1)
  elseif(no_namespaces)
    set(resources realtime:${realtime_slots})
  else()
    set(launcher ${private_network})
    set(resources realtime:${suite_REALTIME})
  endif()
  if(suite_EXIT_CODE)
    set(flags --exit-code)
  endif()
  if(NOT suite_SECONDS)
    set(suite_SECONDS 1)
  endif()
  math(EXPR timeout "240 + 10 * ${suite_SECONDS}")
  if(NOT suite_REALTIME)  # it may get no CPU time until the other pool has finished
    math(EXPR timeout "${timeout} + 3600")
  endif()
  if(CAPSTAN_SANITIZE)
    math(EXPR timeout "2 * ${timeout}")
  elseif(CMAKE_CROSSCOMPILING)
    math(EXPR timeout "10 * ${timeout}")
  endif()
  if(name IN_LIST process_sample
      OR ("${suite_LABELS}" MATCHES "unit|simulation" AND NOT "long" IN_LIST suite_LABELS))
    list(APPEND suite_LABELS quick)
  endif()
  string(REGEX MATCH "^[^/]+" directory ${name})
  add_test(NAME ${name} COMMAND ${PYTHON} -B ${root}/tools/run_suite.py --name=${name}
    --logs=${logs} ${flags} -- ${launcher} ${suite_COMMAND})
  set_tests_properties(${name} PROPERTIES LABELS "${suite_LABELS};${directory}" TIMEOUT ${timeout}
    COST ${suite_SECONDS} RESOURCE_GROUPS ${resources} SKIP_RETURN_CODE 77
    ENVIRONMENT NODE_PATH=${release_build}/npm/node_modules)
  capstan_await_test_programs(${name} ${suite_COMMAND})
endfunction()

# ---- doctest programs: one suite for each source file

# The usual duration in seconds of the slow files. They do not get the label `fast`.
set(durations
  app/ap_users_process=20 app/as_etcd=60 app/auth_process=80 app/keyspace_clients_process=45
  app/keyspaces_process=55 app/long_range_process=30 app/members_process=40 app/npm=90 app/python=50
  app/redis=50 app/redis_sets=45 app/restore_process=20 app/tls_process=30 app/watch_process=20
  core/storage/lmdb_space=20 lab/commands/compare_process=60 lab/commands/maelstrom=25
  lab/run/virtual=15 lab/search/orders=30 laws/refusal=20 laws/renewal=5 laws/sequential=10
  model/mode_switch=15 planted/ap=20 planted/directed=20 sim/sim=40 sim/slow_link=10
  sim/timed=40)
# Files with long seeded loops. NAME runs a fifth of the iterations, and NAME_all runs all of them.
set(sampled ap/engine/renewal ap/replica/expiry_model ap/replica/schedule lab/run/virtual
  lab/search/orders net/door/door_mutation sim/sim sim/timed)
list(APPEND sampled ap/key/stored_key crdt/key/histories node/startup/store_plan)
# These sample less than a fifth.
list(APPEND sampled laws/refusal laws/sequential)
# Files that run up to ten nodes under load.
set(heavy lab/commands/compare_process)
# Files that depend on the free disk space, which other nodes would change.
set(exclusive app/process)
# Files that take a minute or more under ASan. They and the files of sim/ run in
# address-integration, not in address-unit.
set(slow_under_asan ap/engine/cleanup ap/engine/expiry_schedule ap/engine/key_layout
  ap/engine/late_write_table ap/engine/renewal ap/legacy/conversion cp/state/element_layout
  cp/state/pages/paged_keys crdt/key/histories crdt/siblings)

function(capstan_doctest_suite source)
  string(REGEX REPLACE "_test\\.cc$" "" name ${source})
  string(REGEX MATCH "^[^/]+" directory ${name})
  set(command ${CMAKE_CROSSCOMPILING_EMULATOR} $<TARGET_FILE:${directory}_tests>)
  string(REGEX MATCH ";${name}=([0-9]+)" slow ";${durations}")
  set(seconds ${CMAKE_MATCH_1})

  file(STRINGS ${source} starts_programs
    REGEX "^#include \"tests/.*/(as_etcd|processes|redis_walk|run_compare|shell)\\.h\"")
  set(slots 0)
  if(starts_programs OR name MATCHES "process$")
    set(labels integration)
    set(slots 1)
  elseif(directory STREQUAL sim)
    set(labels simulation)
  elseif(directory STREQUAL planted)
    set(labels mutants)
  else()
    set(labels unit)
  endif()
  if(name MATCHES "^(net|node|cli|app|lab)/|/(disk_thread|background)$"
      AND NOT name MATCHES "^lab/(run/virtual|search/)")
    set(slots 1)
  endif()
  if(labels MATCHES "unit|simulation" AND NOT slow)
    list(APPEND labels fast)
  endif()

  if(CAPSTAN_SANITIZE)
    # CAPSTAN_SHARE is the percentage of the usual iterations that a randomised test runs.
    set(environment CAPSTAN_SHARE=20)
    if(CAPSTAN_SANITIZE STREQUAL address AND slots EQUAL 0)
      set(environment CAPSTAN_SHARE=10)
    endif()
    math(EXPR slots "2 * ${slots}")
    if(labels STREQUAL integration AND directory MATCHES "^(app|lab)$")
      # Only the nodes need instrumenting, so the optimised test program drives them.
      set(command CAPSTAN_PROGRAM=${program} ${release_build}/tests/${directory}_tests)
    endif()
    if(name IN_LIST slow_under_asan OR directory STREQUAL sim)
      set(labels integration)
    endif()
    list(PREPEND command env ${environment})
  elseif(CMAKE_CROSSCOMPILING)
    list(PREPEND command env CAPSTAN_PROGRAM=${CMAKE_BINARY_DIR}/capstan-emulated)
  endif()
  if(name IN_LIST heavy)
    math(EXPR slots "2 * ${slots}")
  elseif(name IN_LIST exclusive)
    set(slots ${realtime_slots})
  endif()
  list(APPEND command --source-file=*tests/${source} --duration=true)
  if(name IN_LIST sampled AND NOT CAPSTAN_SANITIZE)
    capstan_suite(${name}_all LABELS long SECONDS 150 COMMAND ${command})
    list(PREPEND command env CAPSTAN_SHARE=20)
  endif()
  capstan_suite(${name} LABELS ${labels} SECONDS ${seconds} REALTIME ${slots} COMMAND ${command})
endfunction()

file(GLOB_RECURSE sources RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS *_test.cc)
if(CAPSTAN_SANITIZE STREQUAL address)
  list(FILTER sources INCLUDE REGEX "^(core|crdt|datatypes|engine|cp|ap|net|sim)/|process")
elseif(CAPSTAN_SANITIZE STREQUAL thread)
  # Only code with threads. The WAL tests have none and take minutes under ThreadSanitizer.
  list(FILTER sources INCLUDE REGEX "^(core|net)/|^app/(keyspaces_|members_|restore_|tls_)?process")
  list(FILTER sources EXCLUDE REGEX "^core/storage/wal(_crash)?_test")
endif()
foreach(source IN LISTS sources)
  capstan_doctest_suite(${source})
endforeach()
if(CAPSTAN_SANITIZE STREQUAL address)
  capstan_suite(sim/sample LABELS simulation SECONDS 10
    COMMAND env CAPSTAN_SHARE=2 $<TARGET_FILE:sim_tests> "--test-case=*seeds of faults*")
endif()

# ---- Fuzzers

# An input may take 5 s and allocate 64 MiB at a time. The process limit leaves room for ASan's
# quarantine of 256 MiB. libFuzzer's default exit code for a finding is 77, which means "skipped".
foreach(name IN LISTS CAPSTAN_FUZZERS)
  set(program ${name})
  set(settings RUNS=100000)
  if(name MATCHES "(.+)_engines")  # each input starts a node
    set(program ${CMAKE_MATCH_1})
    set(settings RUNS=10000 CAPSTAN_FUZZ_ENGINES=1)
  endif()
  capstan_suite(fuzz/${name} SECONDS 60 EXIT_CODE
    COMMAND env -u ASAN_OPTIONS -u UBSAN_OPTIONS ${settings}
      sh -c [[exec "$0" "$@" -runs="${CAPSTAN_FUZZ_RUNS:-$RUNS}"]] $<TARGET_FILE:${program}_fuzz>
      -seed=1 -timeout=5 -malloc_limit_mb=64 -rss_limit_mb=512 -error_exitcode=1
      -artifact_prefix=${logs}/ -print_final_stats=1)
  if(DEFINED ENV{CAPSTAN_FUZZ_RUNS})
    math(EXPR timeout "240 + $ENV{CAPSTAN_FUZZ_RUNS} / 100")
    set_tests_properties(fuzz/${name} PROPERTIES TIMEOUT ${timeout})
  endif()
endforeach()

if(CAPSTAN_SANITIZE)
  return()
endif()

# ---- Scripts and soak tests

function(capstan_script name seconds)
  capstan_suite(${name} LABELS integration SECONDS ${seconds} REALTIME 1 ${ARGN})
endfunction()

set(python ${PYTHON} -B)
set(operations ${root}/tests/operations)
set(run_operations ${python} ${operations}/run.py)
capstan_script(lab/firewall 20 EXIT_CODE COMMAND sh ${root}/lab/netns.sh ${program})
foreach(failure hole crawl disk)
  capstan_script(lab/grey_${failure} 10 EXIT_CODE
    COMMAND sh ${root}/lab/grey.sh ${program} ${failure})
endforeach()
# The browser follows a partition that ends by itself, so it runs without other nodes.
capstan_script(web/dashboard 60 REALTIME ${realtime_slots}
  COMMAND node ${root}/tests/web/dashboard.mjs ${program} ${logs})
capstan_script(app/json_schema 5
  COMMAND ${python} ${root}/tests/app/answers.py ${program} ${root}/docs/answers.schema.json)
capstan_script(monitoring/prometheus 5 COMMAND sh ${root}/tests/monitoring/check.sh ${program}
  ${release_build}/prometheus/usr/bin/promtool)
capstan_script(soak/cp 45 EXIT_CODE COMMAND $<TARGET_FILE:soak> --seconds=40)
capstan_script(soak/ap 25 EXIT_CODE COMMAND $<TARGET_FILE:soak> --mode=ap --seconds=20)
foreach(page tutorial how-to keyspaces levels backup consistency etcd experiments http-api install
    histories lifecycle migration operations patterns redis replay workloads)
  capstan_script(pages/${page} 15
    COMMAND node ${root}/tests/pages/check.mjs ${program} ${root}/docs/${page}.md)
endforeach()
capstan_script(pages/readme 30
  COMMAND node ${root}/tests/pages/check.mjs ${program} ${root}/README.md)
foreach(page choosing search)  # each runs a full counterexample search
  capstan_suite(pages/${page} LABELS long SECONDS 120
    COMMAND node ${root}/tests/pages/check.mjs ${program} ${root}/docs/${page}.md)
endforeach()
capstan_script(pages/exercise 60 REALTIME 2 COMMAND sh ${root}/lab/exercise.sh ${program} check
  ${root}/docs/exercise.md ${root}/tests/pages/exercise-output.md)
capstan_script(deploy/command_lines 20
  COMMAND ${python} ${root}/tests/deploy/deploy_test.py ${program})
capstan_script(deploy/install 10
  COMMAND ${python} ${root}/tests/deploy/install_test.py ${CMAKE_BINARY_DIR})
capstan_script(deploy/packaging 5 COMMAND ${python} ${root}/tests/deploy/packaging_test.py)
capstan_suite(deploy/validate LABELS deploy-tools SECONDS 30 REALTIME 2
  COMMAND ${python} ${root}/tests/deploy/validate.py)
foreach(name kubernetes patroni redis_libraries redis_loads redis_failover twemproxy)
  capstan_suite(apps/${name} SECONDS 180 REALTIME 2
    COMMAND ${python} ${root}/tests/apps/${name}_test.py ${program})
endforeach()
foreach(name ccache gitea mediawiki rspamd sidekiq)
  capstan_suite(apps/${name} SECONDS 60 REALTIME 2
    COMMAND ${python} ${root}/tests/apps/${name}_test.py ${program})
endforeach()
capstan_suite(apps/redis_loads_large SECONDS 3300 REALTIME 2
  COMMAND ${python} ${root}/tests/apps/redis_loads_test.py ${program} /1MB /bulk /backlog)
capstan_suite(apps/migration SECONDS 60 REALTIME 1
  COMMAND env CAPSTAN_TEST_ETCD_DIR=${release_build}/etcd35/usr/bin
    ${run_operations} ${operations}/migration/migration_test.py ${program} --all)
capstan_suite(apps/listeners SECONDS 60 REALTIME 1
  COMMAND ${run_operations} ${operations}/security/listeners_test.py ${program} /etcd)

# A script that samples its cases also gets the suite NAME_all, unless other suites run the rest.
set(covered "/(extreme|listeners|redis_differential|upgrade)$")
file(GLOB scripts RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS operations/*/*_test.py)
foreach(script IN LISTS scripts)
  string(REGEX REPLACE "_test\\.py$" "" name ${script})
  set(command ${run_operations} ${root}/tests/${script} ${program})
  set(seconds 60)
  set(slots 1)
  if(name STREQUAL operations/lab/deployed)
    # Its TLS handshakes have deadlines, so it runs first and without other nodes.
    set(seconds 110)
    set(slots ${realtime_slots})
  elseif(name MATCHES "/(lua|matrix|members|programs|scripts|search|stores|upgrade|workloads)$"
      OR name MATCHES "/(conversion_faults|key_conversion|slow_links)$")
    set(seconds 100)
  endif()
  if(name MATCHES "/(search|workloads)$")
    set(slots 2)  # each keeps a core busy
  endif()
  capstan_script(${name} ${seconds} REALTIME ${slots} COMMAND ${command})
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${script})
  file(STRINGS ${script} samples REGEX "sample=|options\\.all")
  if(samples AND NOT name MATCHES ${covered})
    set(seconds 300)
    if(name MATCHES "/(conversion_faults|mistakes|search|slow_links)$")
      set(seconds 3300)
    endif()
    capstan_suite(${name}_all LABELS integration long SECONDS ${seconds} REALTIME ${realtime_slots}
      COMMAND ${command} --all)
  endif()
endforeach()
foreach(mode cp ap)
  capstan_suite(operations/limits/extreme_${mode} LABELS integration long SECONDS 600
    REALTIME ${realtime_slots}
    COMMAND ${run_operations} ${operations}/limits/extreme_test.py ${program} full/${mode})
endforeach()
capstan_suite(operations/releases/upgrade_versions LABELS integration long SECONDS 180 REALTIME 2
  COMMAND ${run_operations} ${operations}/releases/upgrade_test.py ${program} from_version/)
foreach(mode cp ap)
  capstan_suite(operations/redis/redis_differential_${mode} LABELS integration long
    SECONDS 300 REALTIME 2
    COMMAND ${run_operations} ${operations}/redis/redis_differential_test.py ${program} long/${mode})
endforeach()
foreach(release 0.1.0 0.2.0 0.3.0 0.4.0)  # as in operations/support/old_release.py
  capstan_suite(operations/releases/upgrade_from_${release} LABELS integration long
    SECONDS 300 REALTIME 2
    COMMAND ${run_operations} ${operations}/releases/upgrade_test.py ${program} /${release}/)
  capstan_suite(operations/releases/tests_of_${release} LABELS integration long SECONDS 900
    REALTIME ${realtime_slots}
    COMMAND ${run_operations} ${operations}/releases/release_suites.py ${program} /${release}/)
  # These suites build the release in one directory.
  set_property(TEST operations/releases/upgrade_from_${release}
    operations/releases/tests_of_${release} operations/ap/reused_keys_all
    operations/lifecycle/rollout_all operations/storage/stores_all
    APPEND PROPERTY RESOURCE_LOCK release_${release})
endforeach()
foreach(name power_loss systemd)
  capstan_suite(machines/${name} SECONDS 900 REALTIME ${realtime_slots}
    COMMAND env CAPSTAN_TEST_DEADLINE=300  # the guests are emulated
      ${python} ${root}/tests/machines/${name}_test.py ${program})
endforeach()
# The build of the image needs the Debian mirror, so the script makes its private network itself.
capstan_suite(machines/image SECONDS 180
  COMMAND ${python} ${root}/tests/machines/image_test.py ${program})
capstan_suite(machines/archive SECONDS 180 REALTIME ${realtime_slots}
  COMMAND ${python} ${root}/tests/machines/archive_test.py ${program})
foreach(root_name debian12 debian13)  # each installs its packages from the mirror, and compiles
  # Without REALTIME, a suite keeps the host's network.
  capstan_suite(machines/source_${root_name} SECONDS 3600
    COMMAND ${python} ${root}/tests/machines/source_test.py ${program} /${root_name})
  set_tests_properties(machines/source_${root_name} PROPERTIES RUN_SERIAL ON)
endforeach()
foreach(name arm64 arm64_unit)  # each builds its programs first
  capstan_suite(machines/${name} SECONDS 2400 REALTIME ${realtime_slots}
    COMMAND env CAPSTAN_TEST_DEADLINE=300
      ${python} ${root}/tests/machines/${name}_test.py ${program})
endforeach()
set_tests_properties(machines/image machines/arm64 machines/arm64_unit PROPERTIES RUN_SERIAL ON)
if(CMAKE_CROSSCOMPILING)
  list(JOIN CMAKE_CROSSCOMPILING_EMULATOR "' '" emulator)
  file(GENERATE OUTPUT ${CMAKE_BINARY_DIR}/capstan-emulated
    CONTENT "#!/bin/sh\nexec '${emulator}' '${program}' \"$@\"\n"
    FILE_PERMISSIONS OWNER_READ OWNER_WRITE OWNER_EXECUTE)
endif()
foreach(mode cp ap)
  capstan_suite(soak/production_${mode} LABELS production SECONDS 7200 REALTIME ${realtime_slots}
    COMMAND ${python} ${root}/tests/soak/production_test.py ${program} ${mode})
endforeach()
capstan_suite(bench/training LABELS integration SECONDS 120 REALTIME ${realtime_slots} EXIT_CODE
  COMMAND ${python} ${root}/bench/train_profile.py ${program} --generator ${program} --smoke)
capstan_suite(bench/instructions LABELS integration long SECONDS 240 REALTIME ${realtime_slots}
  COMMAND ${python} ${root}/bench/instructions.py ${program} --check)

file(GLOB scripts RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS
  tools/*_test.py pages/*_test.py)
foreach(script IN LISTS scripts)
  string(REGEX REPLACE "_test\\.py$" "" name ${script})
  set(labels unit fast)
  if(name STREQUAL tools/schedule)  # it configures the sanitizer builds
    set(labels integration)
  endif()
  capstan_suite(${name} LABELS ${labels} EXIT_CODE COMMAND ${python} ${root}/tests/${script})
endforeach()

# ---- Simulations and mutants

# The tests of the engine and the replica again, with each key stored as one CRDT. The suite `rows`
# describes only the other layout.
capstan_suite(ap/engine/as_keys LABELS unit SECONDS 40
  COMMAND env CAPSTAN_TEST_KEY_LAYOUT=1 CAPSTAN_SHARE=20 ${CMAKE_CROSSCOMPILING_EMULATOR}
    $<TARGET_FILE:ap_tests> --source-file=*tests/ap/engine/* --source-file-exclude=*key_layout*
    --test-suite-exclude=rows)
capstan_suite(ap/replica/as_keys LABELS unit SECONDS 20
  COMMAND env CAPSTAN_TEST_KEY_LAYOUT=1 CAPSTAN_SHARE=20 ${CMAKE_CROSSCOMPILING_EMULATOR}
    $<TARGET_FILE:ap_tests> --source-file=*tests/ap/replica/* --test-suite-exclude=rows
    --source-file-exclude=*schedule_test*,*expiry_model_test*)
capstan_suite(laws/as_keys LABELS unit SECONDS 20
  COMMAND env CAPSTAN_TEST_KEY_LAYOUT=1 CAPSTAN_SHARE=20 ${CMAKE_CROSSCOMPILING_EMULATOR}
    $<TARGET_FILE:laws_tests> --source-file-exclude=*key_test*)

capstan_suite(sim/cp_30 LABELS simulation fast SECONDS 3 EXIT_CODE
  COMMAND $<TARGET_FILE:sim> --mode=cp --seed=20001 --count=30 --jobs=1)
capstan_suite(sim/ap_200 LABELS simulation fast SECONDS 20 EXIT_CODE
  COMMAND $<TARGET_FILE:sim> --mode=ap --seed=1 --count=200 --jobs=1)
capstan_suite(sim/cp_1000 LABELS simulation long SECONDS 100 EXIT_CODE
  COMMAND $<TARGET_FILE:sim> --mode=cp --seed=20001 --count=1000 --jobs=${cores})
capstan_suite(sim/ap_10000 LABELS simulation long SECONDS 600 EXIT_CODE
  COMMAND $<TARGET_FILE:sim> --mode=ap --seed=1 --count=10000 --jobs=${cores})
foreach(mode cp ap)
  capstan_suite(sim/${mode}_levels_50 LABELS simulation fast SECONDS 3 EXIT_CODE
    COMMAND $<TARGET_FILE:sim> --mode=${mode} --with=levels --seed=1 --count=50 --jobs=1)
  capstan_suite(sim/${mode}_levels_2000 LABELS simulation long SECONDS 100 EXIT_CODE
    COMMAND $<TARGET_FILE:sim> --mode=${mode} --with=levels --seed=1 --count=2000 --jobs=${cores})
  foreach(with scripts cold_rows sync_no_space)
    capstan_suite(sim/${mode}_${with}_500 LABELS simulation long SECONDS 60 EXIT_CODE
      COMMAND $<TARGET_FILE:sim> --mode=${mode} --with=${with} --without=levels --count=500
        --jobs=${cores})
  endforeach()
endforeach()
capstan_suite(sim/ap_members_3000 LABELS simulation long SECONDS 300 EXIT_CODE
  COMMAND $<TARGET_FILE:sim> --mode=ap --with=levels,keyspaces,members,wipe --count=3000
    --jobs=${cores})
capstan_suite(sim/ap_salvage_500 LABELS simulation long SECONDS 40 EXIT_CODE
  COMMAND $<TARGET_FILE:sim> --mode=ap --with=damage,salvage_crash --count=500 --jobs=${cores})
capstan_suite(ap/schedules_50000 LABELS simulation long SECONDS 100 EXIT_CODE
  COMMAND $<TARGET_FILE:ap_schedules> 1 50000)
foreach(mode cp ap)
  capstan_suite(fresh/${mode} SECONDS 3600
    COMMAND ${python} ${root}/tools/fresh_seeds.py $<TARGET_FILE:sim> ${mode} --jobs=${cores})
  set_tests_properties(fresh/${mode} PROPERTIES RUN_SERIAL ON TIMEOUT 604800)  # it has its own limit
endforeach()

foreach(name IN LISTS process_sample)
  if(NOT TEST ${name})
    message(FATAL_ERROR "process_sample names ${name}, which is not a suite")
  endif()
endforeach()
