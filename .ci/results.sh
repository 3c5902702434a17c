# The results of the steps of .ci/run, which sources this file.
#
# A result is a line with these fields, separated by tabs:
#
#   step, ok or FAILED, seconds, processor seconds, SOAK, the time of its end, the log of a failure
#
# $work/results has those of this run. $kept/results has those of all runs at this commit, also in other clones. That
# file only grows. An explanation is a line with the step, the word explained, and a text. It applies to the earlier
# failures of its step that had none.

commit=$(git rev-parse --short=12 HEAD 2>/dev/null || true)
kept=${XDG_STATE_HOME:-$HOME/.local/state}/ottla/ci/$commit

# obstacle prints why a result would not hold for the commit, or nothing if it would.
obstacle() {
  local name
  if [ -z "$commit" ] || [ "$(git rev-parse --short=12 HEAD)" != "$commit" ]; then
    echo "the work tree is at no commit, or at another one than at the start"
  elif [ -n "$(git status --porcelain || echo unknown)" ]; then
    echo "the work tree has uncommitted changes"
  else
    # Make takes its variables from the environment, and most of them select a part of a check.
    for name in $(grep -oE '\$\([A-Z_]+\)' Makefile | tr -d '$()' | sort -u) THROUGH SUITES TESTS BOOTSTRAP; do
      if [[ -v $name && ! $name =~ ^(CI|HOME|XDG_CACHE_HOME|SOAK|SEED|VERSION|COMMIT)$ ]]; then
        echo "the variable $name is set"
        return
      fi
    done
  fi
}

# record saves a result. The tree may change while a step runs, so the last argument is the obstacle at its start.
record() { # STEP RESULT SECONDS PROCESSOR_SECONDS LOG OBSTACLE
  local why=${6:-$(obstacle)} now log=
  now=$(date -u +%FT%TZ)
  if [ -n "$why" ]; then
    echo "The result of $1 is not kept, because $why."
  else
    mkdir -p "$kept"
    if [ "$2" = FAILED ]; then
      log=$(mktemp "$kept/$1-XXXX.log") # The next run overwrites bin/logs.
      cp "$5" "$log"
    fi
  fi
  local fields=("$1" "$2" "$3" "$4" "$SOAK" "$now" "$log") IFS=$'\t'
  echo "${fields[*]}" >>"$work/results"
  [ -n "$why" ] || echo "${fields[*]}" >>"$kept/results"
}

kept_results() { [ ! -e "$kept/results" ] || cat "$kept/results"; }

# passed reports whether the last result of a step at this commit is a pass, with soaks that were long enough.
passed() { # STEP
  kept_results | awk -F '\t' -v step="$1" -v soak="$SOAK" '
    $1 == step && $2 == "FAILED" { ok = 0 }
    $1 == step && $2 == "ok" && $5 >= soak { ok = 1 }
    END { exit !ok }'
}

explain() { # STEP TEXT
  local last
  last=$(kept_results | awk -F '\t' -v step="$1" '$1 == step && $2 != "ok" { last = $2 } END { print last }')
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
