// Package quota implements client quotas, with the entities and the order of precedence of Apache Kafka (KIP-13,
// KIP-546).
//
// Each limit has a meter for each client that it applies to. The meter is a token bucket that can be in debt, and the
// debt is the time that the client has to wait. Completed work is charged with [Manager.Count]. Work that can be
// rejected is charged with [Manager.Admit], which charges nothing while there is a debt, so that retries do not prolong
// it.
//
// The package does no I/O, and is independent of requests and connections.
package quota
