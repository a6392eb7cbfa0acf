import Security

/// A user of the simulation.
struct Account: Equatable {
    static let alice = Account(name: "alice", mechanism: .sha256)
    static let bob = Account(name: "bob", mechanism: .sha512)
    /// Is not stored, and logs in with tokens that name other groups each time.
    static let carol = Account(name: "carol", mechanism: .sha256, usesTokens: true)
    /// Has a password, and never an ACL.
    static let mallory = Account(name: "mallory", mechanism: .sha256)
    /// Is created once the faults are healed.
    static let newcomer = Account(name: "newcomer", mechanism: .sha256)

    let name: String
    let mechanism: ScramMechanism
    var usesTokens = false

    var key: SecurityLedger.Key { .credential(user: name, mechanism) }

    /// Follows from the salt, so that a restored cluster's clients know it too.
    static func password(salt: [UInt8]) -> [UInt8] { Array("password-".utf8) + salt }
}
