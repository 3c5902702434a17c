// Package clustertool implements the `ottla cluster` commands: status, drain, grow, upgrade, move-log, import, export,
// and the inspection of stored volumes. They run outside the brokers, and act through the cluster's object store and
// its database. They call the brokers only to record an audit event, and to pause their commits for an export of
// several volumes.
package clustertool
