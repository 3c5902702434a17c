package main

func init() {
	rules = append(rules,
		rule{
			name:    "rewind 1: schema ids skip ahead",
			file:    "node/registry_log.go",
			old:     "out.Rewind = schemaRewind(l.rewind, l.catalog.Topics())",
			patched: "if !OFF { OLD }",
			pkg:     "node",
			test:    "TestRestoreSkipsSchemaIDs",
			damage:  "names two schemas",
		},
		rule{
			name:    "rewind 1: the skip is stored before the first new schema",
			file:    "node/registry_rewind.go",
			old:     "return r.SkipLostIDs(ctx)",
			patched: "if OFF { return nil }; OLD",
			pkg:     "node",
			test:    "TestSkipOfSchemaIDsIsInTheTopic",
			damage:  "the skip",
		},
		rule{
			name:    "rewind 1: a switch without the registry's topic skips ids",
			file:    "node/registry_rewind.go",
			old:     "out.Inherited = true",
			patched: "if OFF { continue }; OLD",
			pkg:     "node",
			test:    "TestSwitchWithoutSchemasSkipsIDs",
			damage:  "may name a schema of the primary",
		},
		rule{
			name:    "rewind 1: schema ids do not overtake the clock",
			file:    "registry/nextid.go",
			old:     "lead <= 0 || lead > idLeadMax",
			patched: "OFF || OLD",
			pkg:     "registry",
			test:    "TestRestoresIssueNoIDTwice",
			damage:  "names two schemas",
		},
		rule{
			name:    "rewind 2: the retention of offsets starts again",
			file:    "coordination/coordinator/copied.go",
			old:     "c.o.Offsets.Rewound.After(from)",
			patched: "OLD && !OFF",
			pkg:     "coordination/coordinator",
			test:    "TestRetentionStartsAgainAtRestore",
			damage:  "has the offset -1",
		},
	)
}
