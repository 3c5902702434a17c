// Package investigate groups the packages that find the application that leaks producers on any Kafka cluster, running
// or dead, and that reproduce such a leak.
//
// One model describes a leak, whatever the source of its evidence. A scan, a watch, a sweep and an autopsy supply
// samples, and the periods that those cover. So do the recordings of earlier versions (evidence/convert.go). Four
// packages below diagnose lead from there to the verdict. Each returns a value that the later ones only read:
//
//  1. past: what has happened. facts.go lists the rules in their order. They give each topic a curve (recent.go,
//     trace.go, ids.go), each leak a trend and a state (state.go), and each topic a class (class.go).
//  2. forecast: what will happen. It adds up the leaks on each broker (heap.go), and finds the time until its heap is
//     full (rest.go), and the heap that it needs to start (start.go) or to copy partitions (copy.go).
//  3. judge: the causes (horsemen.go), the gaps in the evidence (gaps.go), and the level (level.go).
//  4. advice: the remedies, and whether they can wait (urgency.go).
//
// Package curve has their mathematics. Package diagnose itself puts the four values into words. A new rule belongs in
// the stage that owns its question, so that all outputs follow from it.
//
// Lengths of time are durations, with curve.Forever for "never", and a value that may be unknown comes with a boolean.
// Seconds and -1 remain in the fields of JSON, and where Kafka's protocol uses -1 for an offset or an id.
//
// This layer may import migrate, cluster, client, schema, broker, coordination, storage, protocol, security and base.
package investigate
