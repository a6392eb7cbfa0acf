import Bytes
import FuzzDriver

FuzzProgram.run(seeds: SaslSeeds.all) { bytes in
    var input = FuzzInput(bytes)
    let mode = input.byte() & 3
    let message = input.rest().array
    switch mode {
    case 0: SaslChecks.scramExchange(message)
    case 1: SaslChecks.plain(message)
    case 2: SaslChecks.oauthBearer(message)
    default: SaslChecks.scramServerMessages(message)
    }
}
