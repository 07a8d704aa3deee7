# Spot machines that only compute, in a scale set of their own. They have the members' identity and security group.

module "guest" {
  source        = "../machine"
  cloud         = "azure"
  cloud_script  = file("${path.module}/cloud.sh")
  binary_sha256 = var.binary.sha256
  options       = var.options
  settings      = local.settings
  environment   = local.environment
  guest         = true
}

resource "azurerm_linux_virtual_machine_scale_set" "guests" {
  count               = var.guests > 0 ? 1 : 0
  name                = "${azurerm_linux_virtual_machine_scale_set.peers.name}-guests"
  location            = var.location
  resource_group_name = azurerm_resource_group.this.name
  zones               = var.zones
  sku                 = coalesce(var.guest_size, var.size)
  instances           = var.guests
  priority            = "Spot"
  eviction_policy     = "Delete"
  admin_username      = "azureuser"
  custom_data         = base64encode(module.guest.cloud_init)
  overprovision       = false
  # One placement group holds 100 machines at most.
  single_placement_group = false

  admin_ssh_key {
    username   = "azureuser"
    public_key = var.ssh_public_key
  }

  identity {
    type         = "UserAssigned"
    identity_ids = [azurerm_user_assigned_identity.peer.id]
  }

  source_image_reference {
    publisher = "Canonical"
    offer     = "ubuntu-24_04-lts"
    sku       = "server"
    version   = "latest"
  }

  os_disk {
    storage_account_type = "Premium_LRS"
    caching              = "ReadOnly"
    disk_size_gb         = var.guest_disk_gib
  }

  network_interface {
    name                      = "peer"
    primary                   = true
    network_security_group_id = azurerm_network_security_group.peers.id

    ip_configuration {
      name      = "peer"
      primary   = true
      subnet_id = var.subnet_id
    }
  }

  spot_restore {
    enabled = true
  }
}
