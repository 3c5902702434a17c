# Prints the table of steps. results.sh describes the input, and sets the variables steps, costs and soak.

$2 == "FAILED" {
  n = ++failures[$1]
  failure[$1, n] = $6 ($7 == "" ? "" : ", log " $7)
}

$2 == "FAILED" || ($2 == "ok" && $5 >= soak) {
  result[$1] = $2
  seconds[$1] = $3
  used[$1] = $4
}

# The step has passed after its failure, but must run again.
$2 == "outdated" && ($1 in result) && result[$1] == "FAILED" {
  delete result[$1]
}

$2 == "explained" {
  for (n = 1; n <= failures[$1]; n++) {
    if (!(($1, n) in explanation)) explanation[$1, n] = $3
  }
}

END {
  count = split(steps, names, " ")
  split(costs, cost, " ")
  # Shares are among the steps that have a result, so they can be compared with their budgets in any selection.
  for (i = 1; i <= count; i++) {
    if (names[i] in result) {
      usedSum += used[names[i]]
      costSum += cost[i]
    }
  }
  printf "%-18s %-7s %7s %11s %7s %7s\n", "step", "result", "time", "processor", "share", "budget"
  for (i = 1; i <= count; i++) printStep(names[i], cost[i])
  printf "%-34s %9d s\n", "all", usedSum
  if (over != "") print "Warning: these steps exceed their budgets:" over
  if (unexplained) print "A failure counts until you explain it: .ci/run --explain STEP TEXT"
  exit (incomplete || unexplained)
}

function printStep(step, usual,    share, budget, n) {
  if (!(step in result)) {
    printf "%-18s not run\n", step
    incomplete = 1
    return
  }
  share = usedSum ? 100 * used[step] / usedSum : 0
  # The margin is a quarter and one point, because the times of a step vary that much between runs.
  budget = 1.25 * 100 * usual / costSum + 1
  if (budget > 100) budget = 100
  printf "%-18s %-7s %5d s %9d s %5.1f %% %5.1f %%\n", step, result[step], seconds[step], used[step], share, budget
  if (share > budget) over = over " " step
  if (result[step] != "ok") incomplete = 1
  for (n = 1; n <= failures[step]; n++) {
    print "  failed at " failure[step, n]
    if ((step, n) in explanation) {
      print "  explanation: " explanation[step, n]
    } else if (result[step] == "ok") {
      print "  it needs an explanation"
      unexplained = 1
    }
  }
}
