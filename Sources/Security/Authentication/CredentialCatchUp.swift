/// Brings a node's users and delegation tokens up to date before it refuses a login.
///
/// Clients take a refusal as final, and another node may have just stored their credential.
package protocol CredentialCatchUp: Sendable {
    /// True once the node has every change that was acknowledged before the call; false if that
    /// cannot be confirmed soon.
    func catchUp() async -> Bool
}

extension CredentialCatchUp {
    /// The audit log's reason for a refusal that could not be confirmed.
    func unconfirmed(_ reason: String) -> String {
        "\(reason), by metadata that may be out of date; the client may retry"
    }
}
