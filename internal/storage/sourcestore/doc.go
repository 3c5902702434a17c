// Package sourcestore tracks which client created each producer. Package sources defines such a client, the source, and
// the reports that clients receive.
//
// A Registry keeps a table with the counters of at most TableMax sources, and a ring file with the source of each of
// the last RingIDs producer ids. Both serve only for diagnosis. They are written without fsync, so a crash loses the
// last few seconds, and their errors never fail a request.
//
// A cluster has one Registry. Its brokers queue their events in an Outbox, and deliver them to Registry.Apply.
//
// An EventLog keeps the first steps of the latest producers of one broker process, for `ottla gate`.
//
// The package does not depend on partitions or ACLs.
package sourcestore
