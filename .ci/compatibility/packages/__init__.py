"""The lists of the packages for Python, TypeScript and Solidity."""
