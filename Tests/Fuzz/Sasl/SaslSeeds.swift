import FuzzDriver

/// The examples of RFC 7677, RFC 4616 and RFC 7628, each behind the digit of its mode.
enum SaslSeeds {
    static let clientNonce = "rOprNGfwEbeRWgbNEkqO"
    static let serverNonce = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
    static let salt = "W22ZaJ0SNY7soEsUEjb6gQ=="
    /// Both messages of a client, with a line break between them.
    static let exchange =
        "n,,n=user,r=\(clientNonce)\nc=biws,r=\(clientNonce)\(serverNonce)"
        + ",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="

    static func all() -> [FuzzProgram.Seed] {
        [
            ("scram-exchange", "0" + exchange),
            ("scram-names", "0n,a=a=2Cb=3D,n=a=2Cb=3D,r=x,tokenauth=false\nc=biws,r=x,a=b,p=YQ=="),
            ("scram-token", "0n,,n=token,r=x,tokenauth=true\nc=biws,r=x\(serverNonce),p=YQ=="),
            (
                "kerberos-rules",
                "4RULE:[1:$1]/U,RULE:[2:$1.$2@$0](.*@R)s/(\\w)@.*/$1/g/L,DEFAULT\nA/h@R"
            ),
            ("kerberos-layer", "5\u{1}\0\0\0alice"),
            ("plain", "1user\0user\0pencil"),
            ("oauthbearer", "2n,a=user,\u{1}host=example.com\u{1}auth=Bearer a.b-c==\u{1}\u{1}"),
            ("scram-server-first", "3r=\(clientNonce)\(serverNonce),s=\(salt),i=4096"),
            ("scram-server-final", "3v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="),
        ].map { name, text in (name, Array(text.utf8)) }
    }
}
