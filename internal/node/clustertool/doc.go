// Package clustertool implements the `ottla cluster` commands: status, drain, grow, upgrade, move-log, import, export,
// and the inspection of stored volumes. They run outside the brokers, and act through the cluster's object store and
// its database. They call the brokers only to record an audit event, and to pause their commits for an export of
// several volumes. It also copies the files for `ottla restore`, which accepts and locks a directory as an import does.
//
// A volume's log is the sequence of its commits in the store. If it commits to a database, its newest commits are rows
// there, which together are its tail. A heartbeat is the entry that each broker writes to the store periodically.
package clustertool
