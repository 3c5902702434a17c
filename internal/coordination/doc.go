// Package coordination groups the packages that implement consumer groups, share groups and transactions. Each has a
// pure state machine, and a host that stores its records in an internal topic.
//
// This layer may import storage, protocol, security and base.
package coordination
