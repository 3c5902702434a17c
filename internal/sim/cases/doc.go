// Package cases tests single situations of whole nodes and clusters, such as a failover or a corrupt object. Most of
// them run in package world, and let package ledger judge the result. It has only tests.
package cases
