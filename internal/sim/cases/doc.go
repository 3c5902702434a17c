// Package cases tests single situations of whole nodes and clusters, such as a failover or a corrupt object. Most of
// them run in package world, and let package ledger judge the result. It has only tests.
//
// A fault that a random history has found is kept here or beside the mended code, because a seed does not last. The
// larger groups of files are:
//
//	commits*   how many commits each operation costs
//	damage*    corrupt and missing data
//	failover*  a broker dies together with the primary of the database
//	fastlog*   the log in a database
//	loss*      the database is lost
//	queues*    share groups
//	volumes*   rules and scale of several volumes
package cases
