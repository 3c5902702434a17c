# The files on which the result of a step depends. results.sh sources this file.
#
# Each file belongs to the product or the shared harness, on which all steps depend, unless `separate` matches it. So a
# new file or directory repeats every step. The patterns are Git's pathspecs, in which * also matches a slash.

manual="docs README.md CONTRIBUTING.md SECURITY.md"
# The tests in internal/ also read pages of the manual, and a recorded scan.
units="internal/*_test.go internal/lint internal/sim test/investigate $manual"
# test/compat runs a part of test/investigate, and takes commands from the manual.
compat="test/investigate $manual"

separate="$units bench test/tools/ci test/protocol/conformance test/e2e/console test/release/deployed test/release/docs test/release/formats test/tools/interleavings
  test/e2e/lag test/e2e/logins test/e2e/migrate test/e2e/mirrormaker test/model test/tools/quick test/e2e/quotas test/protocol/reference test/e2e/registry
  test/tools/rules test/cluster/sharecheck test/e2e/streams test/tools/stress"

# The separate files that a step compiles, runs or reads, also through a script or a program of the harness. If you let
# a step use another of them, add it here, or the step keeps a pass that no longer holds. A step without an entry
# depends on all files. That is right for those that test, lint, copy or package the whole tree.
declare -A own=(
  [race]=$units [fuzz]=$units [histories]=$units [postgres]=$units [postgres-long]=$units
  [stores-short]=$units [stores-long]=$units
  [cluster-short]="$units bench"
  [rules]="$units test/tools/rules"
  [interleavings]="$units test/tools/interleavings" [interleavings-long]="$units test/tools/interleavings"
  [mirrormaker]="$units test/e2e/mirrormaker"

  [clients]="$compat test/e2e/streams" [clients-long]=$compat [scripts-long]=$compat [streams-suite]=$compat
  [compat-cluster]="$compat test/protocol/conformance test/e2e/console"
  [investigate]=$compat
  [random]="$manual test/protocol/conformance test/protocol/reference"
  [console]="$manual test/e2e/console" [console-long]="$manual test/e2e/console"
  [performance-long]="$manual bench"

  [cluster-long]= [upgrade-test]=
  [formats]=test/release/formats [formats-long]=test/release/formats
  [lag-long]=test/e2e/lag
  [logins]=test/e2e/logins [logins-long]=test/e2e/logins
  [migrate]=test/e2e/migrate [migrate-long]=test/e2e/migrate
  [queues]=test/cluster/sharecheck [queues-long]=test/cluster/sharecheck
  [quotas-long]=test/e2e/quotas
  [registry]="test/e2e/registry test/e2e/console" [registry-long]="test/e2e/registry test/e2e/console"
  [streams-long]=test/e2e/streams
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
