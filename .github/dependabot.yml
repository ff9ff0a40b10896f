version: 2
updates:
  # The client package must name the versions that the project tests, so one pull request updates both.
  - package-ecosystem: npm
    directories: [/, /sdk/typescript]
    schedule:
      interval: weekly
    groups:
      compatible:
        update-types: [minor, patch]
    ignore:
      # The types follow the required Node.
      - dependency-name: "@types/node"
        update-types: ["version-update:semver-major"]
  - package-ecosystem: gomod
    directory: /sdk/go
    schedule:
      interval: monthly
  - package-ecosystem: pip
    directory: /sdk/python
    schedule:
      interval: monthly
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
