/// Gives a node's handlers access to the cluster's metadata, whichever node leads it.
package protocol MetadataStore: Sendable {
    /// The metadata that is committed and applied on this node; it may lag behind the leader's.
    var image: MetadataImage { get }

    /// Has the leader decide and commit a command, and returns once this node's image includes it.
    ///
    /// - Throws: If the outcome is unknown; a command that is then sent as a retry takes effect
    ///   once.
    func write(_ command: MetadataCommand) async throws(MetadataError) -> MetadataResult

    /// An image that holds everything acknowledged before the call.
    func linearizableImage() async throws(MetadataError) -> MetadataImage
}
