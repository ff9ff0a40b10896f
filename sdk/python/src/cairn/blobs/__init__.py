"""Transfers of blobs. Everything that is read is verified against its hash."""
