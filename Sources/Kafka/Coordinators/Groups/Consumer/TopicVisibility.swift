/// The topics that a member is authorized to see, and so may match with a pattern.
package protocol TopicVisibility: Sendable {
    /// Called away from the event loop.
    func isVisible(_ topic: String) -> Bool
    /// Changes whenever the underlying ACLs do.
    var revision: Int { get }
}
