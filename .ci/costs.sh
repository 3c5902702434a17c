# The usual processor seconds of each step, measured on two cores of an AMD EPYC with warm caches, and rounded. Only
# that of scripts-long is an estimate. A step's budget is its share of these, with a margin. Before you raise the cost
# of a short step, try to move work to a long one.
declare -A cost=(
  [lint-all]=100 [test]=500 [checks]=80 [race]=240 [interleavings]=95 [clients]=205 [console]=100 [docs-test]=120
  [logins]=15 [registry]=10 [deploy-test]=100 [cluster-short]=60 [queues]=20 [migrate]=10 [postgres]=80
  [stores-short]=5 [formats]=40 [package-test]=45 [deployed]=20

  [test-long]=2700 [checks-long]=200 [race-rest]=1100 [fuzz]=450 [random]=150 [logins-long]=40 [registry-long]=70
  [deploy-test-long]=160 [deployed-long]=130 [clients-long]=340 [formats-long]=160 [upgrade-test]=460
  [cluster-long]=1100 [queues-long]=270 [streams-long]=150 [lag-long]=90

  [investigate]=900 [compat-cluster]=630 [scripts-long]=150 [console-long]=150 [release-test]=100 [with-cgo]=90
  [stores-long]=450 [postgres-long]=1600 [migrate-long]=380 [mirrormaker]=80 [streams-suite]=160 [race-long]=920
  [rules]=1200 [interleavings-long]=400 [histories]=1200 [quotas-long]=280 [performance-long]=750
)
