"""Directory trees: reading and naming them, and copying them from and to the disk."""
