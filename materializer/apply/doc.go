// Package apply defines the interface through which features take part in applying batches. The
// materializer implements Step and calls each Feature. Indexes, Kafka's producer state and log
// retention are features with packages of their own.
//
// A feature must be deterministic. Its results and stored bytes may depend only on the batch, its Raft
// entry and the state that it reads through Step. They must not depend on a clock, a setting, or how
// entries are grouped into steps. materializer/DESIGN.md explains how to add a feature.
package apply
