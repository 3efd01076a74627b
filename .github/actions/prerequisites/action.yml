name: prerequisites
description: Installs what the tests need on the runner ubuntu-24.04, which already has Maven, Python, Cargo, Chromium, PostgreSQL and Docker
runs:
  using: composite
  steps:
    - uses: actions/setup-go@v7
      with: {go-version: 1.26.x, check-latest: true} # go.mod names the oldest release, without the later fixes
    - uses: actions/setup-java@v5
      with: {distribution: temurin, java-version: "17"}
    - uses: actions/setup-node@v7
      with: {node-version: "24"}
    - uses: mamba-org/setup-micromamba@v2 # for the S3 servers, the linters and old clients
      with: {init-shell: none}
    - shell: bash
      run: |
        sudo apt-get update -qq
        sudo DEBIAN_FRONTEND=noninteractive apt-get install -y -qq iproute2 kcat libarchive-tools ntfs-3g shellcheck
        # The jobs run as root, in a checkout that belongs to the runner's user.
        sudo git config --system --add safe.directory '*'
        # Ubuntu restricts the user namespaces in which compat-tests/posted runs its containers.
        sudo sysctl --ignore kernel.apparmor_restrict_unprivileged_userns=0
