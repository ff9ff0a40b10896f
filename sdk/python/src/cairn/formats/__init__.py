"""The formats of docs/reference/formats.md. Nothing here uses the network or the disk."""
