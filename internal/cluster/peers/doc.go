// Package peers connects the brokers of a cluster. It provides calls, which are a request and a response, and streams,
// which are plain connections. Port implements them with TCP, and Mem in memory for simulations.
//
// Each broker has one dedicated port. Brokers authenticate each other with mutual TLS, using a key that is derived from
// a secret in the object store. This is safe because permission to read the secret already allows reading all data.
// ALPN selects the purpose of a connection.
//
// The package never sends a call again. After an error that does not wrap ErrNotSent, the handler may have run, may
// still be running, or may run later.
//
// With a store at level 1, a standby forwards client connections to the serving broker. These connections use no ALPN.
// Their code is in the files level1*.go.
//
// The package must not interpret requests or forwarded bytes.
package peers
