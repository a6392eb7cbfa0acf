/// The space that one entry of a directory takes on its volume.
package struct FileFootprint: Sendable {
    package enum Kind: Sendable, Hashable {
        case directory, file
        /// A file with several names, which share its space.
        case hardLinked(inode: UInt64)
    }

    package let kind: Kind
    /// The allocated bytes, as `du` counts them.
    package let bytes: Int
    package var device: UInt64 = 0
}
