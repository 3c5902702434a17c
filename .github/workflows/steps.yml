# Runs each step of .ci/run as a separate job. The list of jobs comes from that script, so the two cannot differ.
name: steps

on:
  workflow_call:
    inputs:
      set:
        description: The option of .ci/run that selects long steps, such as --nightly. The default is the short steps.
        type: string
        default: ""
      soak:
        description: The factor for the length of the soaks.
        type: number
        default: 1

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-24.04
    outputs:
      steps: ${{ steps.list.outputs.steps }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - id: list
        env:
          SET: ${{ inputs.set }}
        run: echo "steps=$(.ci/run --list ${SET:+"$SET"} | jq -Rnc '[inputs]')" >>"$GITHUB_OUTPUT"

  step:
    name: ${{ matrix.step }}
    needs: list
    runs-on: ubuntu-24.04
    container:
      image: debian:12 # The steps install Debian's packages as root.
      # The step performance-long keeps a store in /dev/shm. The steps deployed and deployed-long create namespaces, and
      # overlay mounts in /tmp, which therefore must not be on the container's own overlay. Without that privilege,
      # docs-test runs its pages one after the other.
      options: --shm-size=12g ${{ startsWith(matrix.step, 'deployed') && '--privileged --volume /tmp' || '' }}
    timeout-minutes: ${{ inputs.set && 180 || 60 }}
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.list.outputs.steps) }}
    steps:
      - run: apt-get update -qq && apt-get install -y -qq ca-certificates git
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # Some steps build released commits.
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
      - # The steps install their toolchains, Helm, an API server and oauth2-proxy from conda-forge.
        uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
          generate-run-shell: false
      - run: .ci/run "$STEP"
        env:
          STEP: ${{ matrix.step }}
          SOAK: ${{ inputs.soak }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: log-${{ matrix.step }}
          path: bin/logs
