module ottla-compat/confluent-kafka-go

go 1.27.5

require (
	github.com/confluentinc/confluent-kafka-go/v2 v2.16.1
	ottla-compat/driver v0.0.0
)

replace ottla-compat/driver => ../driver
