import TestSupport
import Testing

@testable import Configuration

struct SecretFilesTests {
    private static let user = "standalone --bootstrap-user-file f"
    private static let key =
        "standalone --object-store-url file:///b --object-store-encryption-key-file f"
    private static let digits = String(repeating: "0aF1", count: 16)

    @Test(arguments: ["", "\n", "\r\n", "\r", "\n\n \n"])
    func `the bootstrap user is read with any line ending`(ending: String) throws {
        let line = ending + "zoë:p:ß #w\"" + ending
        let utf16 = line.utf16.flatMap { [UInt8($0 & 0xff), UInt8($0 >> 8)] }
        for bytes in [Array(line.utf8), [0xef, 0xbb, 0xbf] + line.utf8, [0xff, 0xfe] + utf16] {
            let text = try TextFile.decode(bytes[...], path: "f")
            let user = try Parsed(Self.user, files: ["f": text]).server.readBootstrapUser { _ in
                text
            }
            expectEqual(user?.name, "zoë")
            expectEqual(user?.password, Array("p:ß #w\"".utf8))
        }
    }

    @Test(arguments: [
        ("\n", "is empty"), ("hunter2", "has no colon"), (":hunter2", "empty name"),
        ("hunter2:", "empty password"), ("a:hunter2\nb:hunter2", "has 2 lines"),
        ("a: hunter2", "space before or after the password"),
        ("a:hunter2 \r\n", "space before or after the password"),
        ("a\u{a0}:hunter2", "space before or after the name"), ("\"a:hunter2\"", "a quote"),
        ("a:hunter2\0", "control character"), ("ANONYMOUS:hunter2", "every stranger"),
        ("a:" + String(repeating: "hunter2", count: 147), "more than 1024 bytes"),
    ])
    func `an unclear bootstrap file is refused without its content`(text: String, reason: String) {
        let message = Parsed.refusal { try Parsed(Self.user, files: ["f": text]) }
        expectContains(message, "bootstrap.user.file: f ")
        expectTrue(message.contains(reason))
        expectTrue(!message.contains("hunter2"))
    }

    @Test func `the encryption key is 64 hexadecimal digits, and is never shown`() throws {
        let text = Self.digits + " \r\n"
        let key = try Parsed(Self.key, files: ["f": text]).server.readEncryptionKey { _ in text }
        expectEqual(key, (0..<16).flatMap { _ in [0x0a, 0xf1] })
        for text in [Self.digits + "0", Self.digits + "x", String(Self.digits.dropLast()) + "g"] {
            let message = Parsed.refusal { try Parsed(Self.key, files: ["f": text]) }
            expectContains(message, "openssl rand -hex 32")
            expectTrue(!message.contains("0aF1"))
        }
        expectTrue(Parsed.refusal { try Parsed(Self.key) }.contains("key.file: f: missing"))
    }
}
