package configkey

// registryKeys are the broker keys of the built-in schema registry.
var registryKeys = []Key{
	{Name: "schema.registry.listener", Type: String, Nullable: true, Section: SectionRegistry,
		Doc: "The address of the built-in schema registry, such as 127.0.0.1:8081. If not set, the registry is off. SSL://HOST:PORT adds TLS, with the same certificate as the other listeners unless you set listener.name.schema_registry.ssl.keystore.location and related keys. If any Kafka listener requires a login, the registry requires one too, and applies each user's ACLs. SASL_SSL://HOST:PORT requires a name and a password in any case."},
	{Name: "schema.registry.allow.anonymous", Type: Boolean, Default: "false", Section: SectionRegistry,
		Doc: "Whether a schema registry that requires no login may listen on an address other than loopback, and accept changes from other machines."},
	{Name: "schema.registry.hosts", Type: List, Nullable: true, Section: SectionRegistry,
		Doc: "Additional host names under which clients may reach a schema registry that requires no login, such as the name of a container. IP addresses, localhost, the name of this machine and the advertised names are always allowed."},
}
