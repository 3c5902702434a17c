# All long steps of .ci/run, with longer soaks. Start it by hand for the commit of a release.
name: weekly

on:
  schedule:
    - cron: "17 8 * * 6"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  long:
    uses: ./.github/workflows/steps.yml
    with:
      set: --only-long
      soak: 5
