import Authentication
import Bytes
import Security

func bytes(_ text: String) -> [UInt8] { Array(text.utf8) }
func text(_ bytes: [UInt8]) -> String { String(decoding: bytes, as: UTF8.self) }

struct FixedUsers: CredentialSource {
    /// The salt of the example in RFC 7677.
    static let salt = Base64.standard.decode(bytes("W22ZaJ0SNY7soEsUEjb6gQ==")) ?? []
    /// `user`, with the password `pencil`.
    static let example = FixedUsers(ScramMechanism.allCases.map { ("user", "pencil", $0) })

    var stored: [(user: String, credential: ScramCredential)]
    var decoyKey = bytes("key")

    init(
        _ users: [(name: String, password: String, mechanism: ScramMechanism)],
        salt: [UInt8] = salt,
        iterations: Int32 = 4_096
    ) {
        stored = users.map { name, password, mechanism in
            let credential = Scram.credential(
                password: bytes(password),
                salt: salt,
                iterations: iterations,
                mechanism: mechanism
            )
            return (name, credential)
        }
    }

    func credential(of user: String, _ mechanism: ScramMechanism) -> ScramCredential? {
        stored.first { $0.user == user && $0.credential.mechanism == mechanism }?.credential
    }

    func sampleCredential(_ mechanism: ScramMechanism) -> ScramCredential? {
        stored.first { $0.credential.mechanism == mechanism }?.credential
    }
}

struct NoTokens: DelegationTokenSource {
    func login(withToken _: String, _: ScramMechanism) -> Result<DelegatedLogin, SaslFailure> {
        .failure(SaslFailure(reason: "no such token"))
    }
}

extension SaslStep {
    var challenge: [UInt8]? { if case .challenge(let message) = self { message } else { nil } }
    var failure: SaslFailure? { if case .failed(let failure) = self { failure } else { nil } }
    var user: String? { if case .authenticated(let user, _, _, _, _) = self { user } else { nil } }
}
