package vfs

const DirectBytes, BlockBytes = directBytes, blockBytes
