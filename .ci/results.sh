# The results of the steps of .ci/run, which sources this file.
#
# A result is a line with these fields, separated by tabs:
#
#   step, ok or FAILED, seconds, processor seconds, SOAK, the time of its end, the log of a failure, and the digest
#   of the step's own files
#
# $work/results has those of this run. $kept/results has those of all runs with this product and shared harness, also
# at other commits and in other clones. That file only grows. A pass holds while the step's own files are the same.
# A failure counts even after they have changed. An explanation is a line with the step, the word explained, and a text.
# It applies to the earlier failures of its step that had none.

source .ci/costs.sh
source .ci/files.sh
commit=$(git rev-parse --short=12 HEAD 2>/dev/null || true)
shared=$(shared_files | digest "$commit" 2>/dev/null || true)
kept=${XDG_STATE_HOME:-$HOME/.local/state}/ottla/ci/$shared
# These variables change what make does, or select a part of a test.
selectors="MAKEFLAGS GNUMAKEFLAGS MAKEFILES THROUGH SUITES TESTS BOOTSTRAP PHASES RULE_OFF
  SEEDS STEPS WITH WITHOUT ONLY HAVING OTTLA_CRASH_SEEDS"

# obstacle prints why a result would not hold for the commit, or nothing if it would.
obstacle() {
  local name
  if [ -z "$commit" ] || [ "$(git rev-parse --short=12 HEAD)" != "$commit" ]; then
    echo "the work tree is at no commit, or at another one than at the start"
  elif [ -z "$shared" ]; then
    echo "Git cannot list the files of the commit"
  elif [ -n "$(git status --porcelain --untracked-files=normal || echo unknown)" ]; then
    echo "the work tree has uncommitted changes"
  elif [[ $GOFLAGS =~ -(run|skip|short|tags|exec|overlay)(=| |$) ]]; then
    echo "GOFLAGS has ${BASH_REMATCH[0]%=}"
  else
    # Make takes its variables from the environment, and most of them select a part of a check.
    for name in $(grep -oE '\$\([A-Z_]+\)' Makefile | tr -d '$()' | sort -u) $selectors; do
      if [[ -v $name && ! $name =~ ^(CI|HOME|XDG_CACHE_HOME|SOAK|SEED|VERSION|COMMIT)$ ]]; then
        echo "the variable $name is set"
        return
      fi
    done
  fi
}

# record saves a result. The last argument is the obstacle at the start of the step. A pass also needs a tree that is
# still clean at its end. A failure does not, because a test that fails may save its input there.
record() { # STEP RESULT SECONDS PROCESSOR_SECONDS LOG OBSTACLE
  local why=$6 now log= files=
  now=$(date -u +%FT%TZ)
  [ "$2" = FAILED ] || why=${why:-$(obstacle)}
  [ -n "$why" ] || files=$(own_files "$1" | digest "$commit") || why="Git cannot list the files of the step"
  [ -n "$why" ] || mkdir -p "$kept" || why="its directory cannot be created"
  if [ -z "$why" ] && [ "$2" = FAILED ]; then
    log=$kept/$1-$now-$RANDOM.log # The next run overwrites bin/logs.
    cp "$5" "$log" || log=
  fi
  local fields=("$1" "$2" "$3" "$4" "$SOAK" "$now" "$log" "$files") IFS=$'\t'
  echo "${fields[*]}" >>"$work/results"
  [ -n "$why" ] || echo "${fields[*]}" >>"$kept/results" || why="its file cannot be written"
  [ -z "$why" ] || echo "The result of $1 is not kept, because $why."
}

# kept_results prints the results of some steps. A pass with other files than the step has now becomes "outdated".
kept_results() { # STEP...
  local step files
  [ -e "$kept/results" ] || return 0
  for step in $(printf '%s\n' "$@" | sort -u); do
    files=$(own_files "$step" | digest "$commit") || files=unknown
    awk -F '\t' -v OFS='\t' -v step="$step" -v files="$files" '
      $1 == step && $2 == "ok" && $8 != files { $2 = "outdated" }
      $1 == step' "$kept/results"
  done
}

# passed reports whether the last result of a step is a pass that still holds, with soaks that were long enough.
passed() { # STEP
  kept_results "$1" | awk -F '\t' -v soak="$SOAK" '
    $2 == "FAILED" { ok = 0 }
    $2 == "ok" && $5 >= soak { ok = 1 }
    END { exit !ok }'
}

explain() { # STEP TEXT
  local last
  last=$(kept_results "$1" | awk -F '\t' '$2 == "FAILED" || $2 == "explained" { last = $2 } END { print last }')
  [ "$last" = FAILED ] || usage "the step $1 has no failure without an explanation at $commit"
  printf '%s\texplained\t%s\n' "$1" "$(tr '\t\n' '  ' <<<"$2" | sed 's/ *$//')" >>"$kept/results"
}

# table prints the results on its standard input for some steps. It fails unless each has passed, and each failure has
# an explanation.
table() { # STEP...
  local step costs=
  for step in "$@"; do costs+="${cost[$step]} "; done
  awk -F '\t' -v steps="$*" -v costs="$costs" -v soak="$SOAK" -f .ci/table.awk
}
