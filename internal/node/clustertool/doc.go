// Package clustertool implements the `ottla cluster` commands: status, drain, grow, upgrade, move-log, import, export,
// and the inspection of stored volumes. They run outside the brokers, and act through the cluster's object store and
// its database. Only an export of several volumes may call the brokers, to pause their commits.
package clustertool
