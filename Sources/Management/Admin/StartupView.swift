/// A node that is starting, as `/readyz` shows it.
package protocol StartupView: Sendable {
    /// What the node waits for, as a sentence that anybody may read: the route needs no
    /// credentials.
    var waitsFor: String { get }
}
