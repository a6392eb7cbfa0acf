/// A mounted file system that one call syncs as a whole (`syncfs`); every call blocks.
///
/// Open it before the writes that it is to cover: it reports the errors that occur from then on.
public protocol Volume: Sendable {
    /// Returns whether a directory, or its parent if it does not exist, is on this volume.
    func contains(_ directory: String) -> Bool

    /// Creates a directory in an existing parent, without a sync, unless it exists.
    func createDirectory(_ path: String) throws(FileError)

    /// Swaps the names of two files in one directory, atomically and without a sync.
    ///
    /// - Returns: False, having changed nothing, if one is missing or the volume cannot do it.
    func exchange(_ one: String, _ other: String) throws(FileError) -> Bool

    /// Makes all writes and names so far survive a power cut.
    ///
    /// After an error nothing may be assumed about any write since the volume was opened.
    func sync() throws(FileError)
}
