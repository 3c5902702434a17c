# The files on which the result of a step depends. results.sh sources this file.
#
# Each file belongs to the product or the shared harness, on which all steps depend, unless `separate` matches it. So a
# new file or directory repeats every step. The patterns are Git's pathspecs, in which * also matches a slash.

manual="docs README.md CONTRIBUTING.md SECURITY.md"
# The tests in internal/ also read pages of the manual, and a recorded scan.
units="internal/*_test.go internal/lint internal/sim test/investigate $manual"
# test/compat runs a part of test/investigate, and takes commands from the manual.
compat="test/investigate $manual"

separate="$units bench test/ci test/conformance test/console test/deployed test/docs test/formats test/interleavings
  test/lag test/logins test/migrate test/mirrormaker test/model test/quick test/quotas test/reference test/registry
  test/rules test/sharecheck test/streamscheck test/stress"

# The separate files that a step compiles, runs or reads, also through a script or a program of the harness. If you let
# a step use another of them, add it here, or the step keeps a pass that no longer holds. A step without an entry
# depends on all files. That is right for those that test, lint, copy or package the whole tree.
declare -A own=(
  [race]=$units [fuzz]=$units [histories]=$units [postgres]=$units [postgres-long]=$units
  [stores-short]=$units [stores-long]=$units
  [cluster-short]="$units bench"
  [rules]="$units test/rules"
  [interleavings]="$units test/interleavings" [interleavings-long]="$units test/interleavings"
  [mirrormaker]="$units test/mirrormaker"

  [clients]="$compat test/streamscheck" [clients-long]=$compat [scripts-long]=$compat [streams-suite]=$compat
  [compat-cluster]="$compat test/conformance test/console"
  [investigate]=$compat
  [random]="$manual test/conformance test/reference"
  [console]="$manual test/console" [console-long]="$manual test/console"
  [performance-long]="$manual bench"

  [cluster-long]= [upgrade-test]=
  [formats]=test/formats [formats-long]=test/formats
  [lag-long]=test/lag
  [logins]=test/logins [logins-long]=test/logins
  [migrate]=test/migrate [migrate-long]=test/migrate
  [queues]=test/sharecheck [queues-long]=test/sharecheck
  [quotas-long]=test/quotas
  [registry]="test/registry test/console" [registry-long]="test/registry test/console"
  [streams-long]=test/streamscheck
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
