# The usual processor seconds of each step, on a Xeon with 2 GHz and with warm caches. A step's budget is its share of
# these, with a margin. Most figures of the long steps are estimates. Before you raise the cost of a short step, try to
# move work to a long one.
declare -A cost=(
  [lint-all]=100 [test]=520 [checks]=55 [race]=310 [interleavings]=130 [clients]=290 [console]=125 [docs-test]=140
  [logins]=25 [registry]=15 [deploy-test]=115 [cluster-short]=85 [queues]=20 [migrate]=15 [postgres]=80
  [stores-short]=5 [formats]=40 [package-test]=65 [deployed]=25

  [test-long]=4500 [checks-long]=500 [race-rest]=1700 [fuzz]=800 [random]=200 [logins-long]=100 [registry-long]=100
  [deploy-test-long]=220 [deployed-long]=150 [clients-long]=500 [formats-long]=120 [upgrade-test]=400
  [cluster-long]=1350 [queues-long]=500 [streams-long]=300 [lag-long]=200

  [investigate]=3000 [compat-cluster]=1600 [scripts-long]=150 [console-long]=600 [release-test]=500 [with-cgo]=100
  [stores-long]=800 [postgres-long]=1400 [migrate-long]=700 [mirrormaker]=150 [streams-suite]=600 [race-long]=2200
  [rules]=2100 [interleavings-long]=700 [histories]=2000 [quotas-long]=430 [performance-long]=1500
)
