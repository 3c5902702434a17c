# The oldest toolchains that the checks support, and their packages in conda-forge. Debian's are older. go.mod names the
# version of Go. .ci/run and the scripts of the checks source this file.
declare -gA toolchains=(
  [javac]="openjdk 25" [mvn]="maven 3.10" [node]="nodejs 26" [python3]="python 3.15" [cargo]="rust 1.100" [gcc]="gcc 16"
)

# has_version reports whether a command exists in this version or a later one.
has_version() { # COMMAND VERSION
  local line
  # Before its own version, gcc names the build of a distribution in parentheses.
  line=$("$1" --version 2>/dev/null | sed -n '1s/([^)]*)//g; 1p') || return 1
  [[ $line =~ (^|\ )v?([0-9][0-9.]*) ]] || return 1
  printf '%s\n' "$2" "${BASH_REMATCH[2]}" | sort -C -V
}

# need_toolchain installs each command that is missing or too old into the user's cache, and puts it first on PATH.
need_toolchain() { # COMMAND...
  local command package version dir
  for command in "$@"; do
    read -r package version <<<"${toolchains[$command]}"
    if has_version "$command" "$version"; then continue; fi
    dir=${XDG_CACHE_HOME:-$HOME/.cache}/ottla/$package-$version
    mkdir -p "${dir%/*}"
    # Lanes may need the same toolchain at once.
    (flock 9 && install_from_conda "$dir" "$package>=$version") 9>"$dir.lock" >&2 || {
      echo "this check needs $package $version or later: install it, or micromamba, which then fetches it" >&2
      return 1
    }
    export PATH=$dir/bin:$PATH
  done
}

# install_from_conda installs packages into a directory, unless an earlier call has completed that.
install_from_conda() { # DIRECTORY PACKAGE...
  [ ! -e "$1/installed" ] || return 0
  rm -rf "$1" &&
    timeout 900 micromamba create -q -y -p "$1" --override-channels -c conda-forge "${@:2}" &&
    touch "$1/installed"
}
