// Package registry checks the built-in schema registry against other people's clients, checkers and registries. Run it
// with make registry, or after make build:
//
//	bash scripts/e2e.sh ./test/e2e/registry [-ottla BINARY] [-for DURATION] PART...
//
// Each part is a test with the build tag e2e:
//
//	clients   Confluent's Python and JavaScript serializers and franz-go, through an evolution and a refused change
//	indexes   Python's Protobuf serializer with many generated files that have maps; clients includes a few
//	failover  concurrent registrations through three brokers, while the leader is killed
//	avro      generated pairs of Avro schemas, and damaged schemas, against Avro's Java library
//	memory    the memory and the start of a broker with 100,000 versions
//	karapace  a move from Karapace and back
//	speed     lookups by id, beside Karapace
//
// The last two need Karapace's source; see prepare.sh. All servers are on loopback.
package registry
