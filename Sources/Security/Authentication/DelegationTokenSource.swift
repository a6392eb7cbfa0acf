import Security

/// The delegation tokens, as they are at the time of each call.
package protocol DelegationTokenSource: Sendable {
    /// A failure's reason is for the audit log.
    func login(
        withToken id: String,
        _ mechanism: ScramMechanism
    ) -> Result<DelegatedLogin, SaslFailure>
}

/// What a SCRAM login with a valid token is checked against, and who it makes the client.
package struct DelegatedLogin: Sendable {
    let owner: String
    let credential: ScramCredential
    /// On the node's wall clock.
    let expiresAt: Int64

    package init(owner: String, credential: ScramCredential, expiresAt: Int64) {
        self.owner = owner
        self.credential = credential
        self.expiresAt = expiresAt
    }
}
