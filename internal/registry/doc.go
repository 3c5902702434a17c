// Package registry is a schema registry with Confluent's REST API. Its state is the compacted topic _schemas, in the
// format that other registries use too. It must not know how requests find the leader of that topic's partition, or how
// users are authenticated.
//
// A subject is a named list of versions, and each version has the id of its schema. A call is one request, and an offer
// is the schema in its body. Prints and sketches are hashes by which schemas are compared; see identity.go. ids.go
// defines the holder and the pin of an id, and displaced versions.
//
// A Registry runs on that leader. It keeps these invariants:
//
//  1. Memory changes only by reading the log, so it never holds anything that is not durable. Each request first reads
//     to the log's end. The first request therefore loads the topic, and the start of the broker does not.
//  2. One request at a time changes the log. It waits for all earlier appends, even those whose senders gave up, and
//     then checks, appends one batch, and waits until that is durable.
//  3. A new id is above all that the log has ever had. A permanent deletion first records the highest.
//     An id keeps the text of its first record; see ids.go.
//  4. A former leader cannot append. Of its other responses, only a schema that was found by its id is certain to be
//     right; see Result.Proven.
//
// This layer may import schema, protocol, security and base.
package registry
