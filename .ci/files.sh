# The files on which the result of a step depends. results.sh sources this file.
#
# Each file belongs to the product or the shared harness, on which all steps depend, unless `separate` matches it. So a
# new file or directory repeats every step. The patterns are Git's pathspecs, in which * also matches a slash.

manual="docs README.md CONTRIBUTING.md SECURITY.md test/README.md"
units="internal/*_test.go internal/sim"

separate=$(echo "$manual $units" .ci/costs.sh internal/lint bench deploy/test test/{investigate,model} \
  test/compat/{ecosystem,report,suites} \
  test/cluster/{frozen,racks,sharecheck,stores,txncheck,upgrade} \
  test/e2e/{console,lag,logins,migrate,mirrormaker,quotas,registry,streams} test/protocol/{conformance,reference} \
  test/release/{deployed,docs,formats} test/tools/{ci,interleavings,quick,rules,stress})

# The tests of ./... read a recorded scan and these pages. internal/lint reads all files, and is in no long step.
all_units=$(echo "$units" test/investigate/testdata test/protocol 'docs/*.schema.json' docs/pictures/terminal.svg \
  docs/internals/formats docs/{cluster/postgres,leaks/find,operate/upgrade,start/go-tests}.md \
  docs/reference/{audit,commands,configuration,fleet,metrics}.md)
txncheck=test/cluster/txncheck
console="test/e2e/console docs/operate/console-for-a-team.md docs/operate/single-sign-on.md"
postgres="internal/cluster/logdb/postgres internal/node docs/cluster/postgres.md $txncheck"
# These take their Kafka Streams application from the ecosystem.
migrate="test/e2e/migrate test/compat/ecosystem"
streams="test/e2e/streams test/compat/ecosystem"

# The separate files that a step compiles, runs or reads, also through a script or a program of the harness. If you let
# a step use another of them, add it here, or the step keeps a pass that no longer holds. A step without an entry
# depends on all files. That is right for those that test, lint, copy or package the whole tree.
declare -A own=(
  [test-long]=$all_units [race-rest]=$all_units [race-long]=$all_units [with-cgo]=$all_units
  # Some tests in internal/ read pages of the manual, but none that these steps run.
  [race]=$units [fuzz]=$units [histories]=internal/sim
  [rules]="$units test/tools/rules"
  [interleavings]="$units test/tools/interleavings" [interleavings-long]="$units test/tools/interleavings"

  [cluster-short]="internal/cluster/objects $txncheck bench"
  [cluster-long]="$txncheck test/cluster/frozen test/cluster/racks"
  [postgres]=$postgres [postgres-long]=$postgres
  [stores-short]=internal/cluster/objects [stores-long]="internal/cluster/objects $txncheck test/cluster/stores"
  [queues]=test/cluster/sharecheck [queues-long]=test/cluster/sharecheck
  [upgrade-test]="test/cluster/upgrade $txncheck test/compat/ecosystem"
  [performance-long]=bench

  [clients]="test/compat/report $streams" [clients-long]="test/compat/report $txncheck test/investigate"
  [scripts-long]=test/compat/report [streams-suite]=test/compat/suites
  [compat-cluster]="test/compat/report test/compat/suites test/protocol/conformance $console"
  [investigate]=test/investigate
  [random]="test/protocol/conformance test/protocol/reference"

  [console]=$console [console-long]=$console
  [formats]=test/release/formats [formats-long]=test/release/formats
  [lag-long]="test/e2e/lag test/compat/ecosystem"
  [logins]=test/e2e/logins [logins-long]=test/e2e/logins
  [migrate]=$migrate [migrate-long]=$migrate
  [mirrormaker]="test/e2e/mirrormaker internal/migrate docs/migrate/mirrormaker.md"
  [quotas-long]=test/e2e/quotas
  [registry]="test/e2e/registry test/e2e/console" [registry-long]="test/e2e/registry test/e2e/console"
  [streams-long]=$streams
)

# shared_files prints the pathspecs of the product and the shared harness, one in each line.
shared_files() { echo . && xargs printf ':!%s\n' <<<"$separate"; }

# own_files prints the pathspecs of the other files of a step. Git takes an empty list for all files, so the list
# starts with a file that is shared anyway.
own_files() { xargs printf '%s\n' Makefile <<<"${own[$1]-.}"; } # STEP

# digest prints a hash of the names, modes and contents of the files of a commit that match the pathspecs on its
# standard input. After an error, it prints nothing.
digest() { # COMMIT
  local pathspecs nothing files
  mapfile -t pathspecs
  nothing=$(git hash-object -t tree /dev/null) &&
    files=$(git diff-tree -r --no-abbrev "$nothing" "$1" -- "${pathspecs[@]}") &&
    git hash-object --stdin <<<"$files"
}
