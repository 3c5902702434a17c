// Package peers forwards client connections from a standby broker to the serving broker. A client may therefore connect
// to any broker, while authentication, ACLs and quotas are enforced in one place, using the client's own address and
// certificate.
//
// Each broker accepts forwarded connections on a dedicated port. The two brokers authenticate each other with a secret
// that is kept in the object store. This is safe because permission to read the secret already allows reading all data.
//
// The package must not interpret the forwarded bytes.
package peers
