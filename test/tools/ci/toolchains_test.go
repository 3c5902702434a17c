package ci

import "testing"

func TestToolchains(t *testing.T) {
	r := newRepository(t)
	// This micromamba installs a cargo that prints the package that was requested.
	r.run(0, `cat >~/micromamba <<'END'
#!/usr/bin/env bash
mkdir -p "$5/bin" && echo "echo '${!#}'" >"$5/bin/cargo" && chmod +x "$5/bin/cargo"
END
		chmod +x ~/micromamba`)
	const need = "source .ci/toolchains.sh; need_toolchain cargo; cargo"
	for installed, want := range map[string]string{
		"cargo 1.100.0 (3acc79c0c 2026-11-05)": `^cargo 1\.100`,
		"cargo 2.0.0":                          `^cargo 2\.0`,
		"cargo 1.99.0 (3acc79c0c 2026-11-05)":  `^rust>=1\.100`,
		"no toolchain is installed":            `^rust>=1\.100`,
	} {
		r.run(0, `echo "echo '`+installed+`'" >~/cargo; `+need, want)
	}
	r.run(1, "rm -r ~/.cache; echo 'exit 1' | tee ~/cargo >~/micromamba; "+need, "needs rust 1.100 or later")
}
