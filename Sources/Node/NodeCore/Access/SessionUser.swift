import ClusterMetadata

/// The stored user behind a session, which ends when that user is deleted.
package struct SessionUser {
    private let published: PublishedImage
    /// `nil` once the user is deleted.
    private var user: UserTable.User?
    private var checkedVersion: UInt64?

    /// `beforeLogin` has the user whose password was checked, in case that user was deleted
    /// meanwhile.
    package init(_ name: String, beforeLogin: UserTable, in published: PublishedImage) {
        self.published = published
        user = beforeLogin.user(name) ?? published.read { $0.users.user(name) }
    }

    /// Called for every request; takes no lock while the metadata is unchanged.
    package mutating func exists() -> Bool {
        let version = published.version
        if version != checkedVersion, let known = user {
            user = published.read { $0.users.current(known) }
            checkedVersion = version
        }
        return user != nil
    }
}
